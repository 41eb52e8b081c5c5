#include "cli/rsync/path_filter.h"

#include <fnmatch.h>

#include <algorithm>
#include <functional>

namespace cairn::cli {
namespace {

std::string_view TakeUntil(std::string_view* text, char separator) {
  const std::string_view part = text->substr(0, text->find(separator));
  text->remove_prefix(std::min(text->size(), part.size() + 1));
  return part;
}

Status ForEachListed(std::string_view text, char separator,
                     const std::function<Status(std::string_view)>& take) {
  for (size_t number = 1; !text.empty(); ++number) {
    const std::string_view line = TakeUntil(&text, separator);
    if (line.empty() || (separator == '\n' && (line[0] == '#' || line[0] == ';'))) continue;
    const bool plain = line.size() <= kLongestRsyncPath && line.find('\0') == std::string_view::npos;
    const Status status =
        plain ? take(line)
              : Status(StatusCode::kInvalidArgument,
                       "it has a zero byte or more than 4096 bytes; write one entry on each line");
    if (!status.ok()) return status.WithContext("line " + std::to_string(number));
  }
  return Status::Ok();
}

// Of the "[...]" that the pattern starts with; 0: it does not end.
size_t LengthOfSet(std::string_view pattern) {
  const size_t first = pattern.starts_with("[!") || pattern.starts_with("[^") ? 2 : 1;
  for (size_t at = first; at < pattern.size(); ++at) {
    if (pattern[at] == ']' && at != first) return at + 1;
    const size_t class_end =
        pattern.substr(at).starts_with("[:") ? pattern.find(":]", at + 2) : std::string_view::npos;
    at = class_end != std::string_view::npos ? class_end + 1 : at + (pattern[at] == '\\' ? 1 : 0);
  }
  return 0;
}

}  // namespace

Result<std::vector<PathFilter::Step>> PathFilter::StepsOf(std::string_view pattern) {
  const bool escapes = pattern.find_first_of("*?[") != std::string_view::npos;
  std::vector<Step> steps;
  for (size_t length = 1; !pattern.empty(); pattern.remove_prefix(length), length = 1) {
    Step& step = steps.emplace_back();
    if (pattern[0] == '*' || pattern[0] == '?') {
      step.repeats = pattern[0] == '*';
      if (step.repeats) length = std::min(pattern.find_first_not_of('*'), pattern.size());
      step.bytes.set().set('/', length > 1);
    } else if (pattern[0] == '[') {
      length = LengthOfSet(pattern);
      if (length == 0)
        return Status(StatusCode::kInvalidArgument, "a [ is not closed; write \\[ for the character");
      const std::string set(pattern.substr(0, length));
      for (int byte = 1; byte < 256; ++byte)
        step.bytes[byte] =
            byte != '/' && fnmatch(set.c_str(), std::string(1, static_cast<char>(byte)).c_str(), 0) == 0;
    } else {
      if (escapes && pattern[0] == '\\' && pattern.size() > 1) length = 2;
      step.bytes.set(static_cast<uint8_t>(pattern[length - 1]));
    }
  }
  return steps;
}

Status PathFilter::Add(std::string_view pattern, bool include) {
  if (pattern == "!") rules_.clear();
  if (pattern == "!" || pattern.empty()) return Status::Ok();
  Rule rule{.include = include};
  if (pattern.starts_with("+ ") || pattern.starts_with("- ")) {
    rule.include = pattern[0] == '+';
    pattern.remove_prefix(2);
  }
  rule.only_directories = pattern.ends_with('/');
  if (rule.only_directories) pattern.remove_suffix(1);
  rule.with_directory = pattern.ends_with("***");
  rule.anchored = pattern.starts_with('/') || pattern.starts_with("**");
  CAIRN_ASSIGN_OR_RETURN(rule.steps, StepsOf((rule.anchored ? "" : "/") + std::string(pattern)));
  rules_.push_back(std::move(rule));
  return Status::Ok();
}

Status PathFilter::AddLines(std::string_view text, bool include) {
  if (text.size() > 1 << 20)
    return {StatusCode::kInvalidArgument, "it has more than 1 MiB of patterns; use --files-from"};
  return ForEachListed(text, '\n', [&](std::string_view line) { return Add(line, include); });
}

// Follows all ways through the pattern at once, so no pattern takes exponential time.
bool PathFilter::Rule::Matches(std::string_view path) const {
  if (!steps.back().repeats && !steps.back().bytes[static_cast<uint8_t>(path.back())]) return false;
  std::vector<uint8_t> reached(steps.size() + 1);
  for (size_t at = 0;; ++at) {
    if (at == 0 || !anchored) reached[0] = 1;
    for (size_t i = 0; i < steps.size(); ++i) reached[i + 1] |= steps[i].repeats ? reached[i] : 0;
    if (at == path.size()) return reached.back() != 0;
    reached.back() = 0;
    for (size_t i = steps.size(); i-- > 0;) {
      const uint8_t passes = steps[i].bytes[static_cast<uint8_t>(path[at])] ? reached[i] : 0;
      reached[i] = 0;
      reached[steps[i].repeats ? i : i + 1] |= passes;
    }
  }
}

bool PathFilter::Excludes(std::string_view path, bool is_directory) const {
  const std::string rooted = "/" + std::string(path);
  for (const Rule& rule : rules_) {
    if (rule.only_directories && !is_directory) continue;
    if (rule.Matches(rooted) || (rule.with_directory && is_directory && rule.Matches(rooted + "/")))
      return !rule.include;
  }
  return false;
}

Result<PathList> PathList::Parse(std::string_view text, char separator, bool recursive) {
  PathList top;
  const auto add = [&](std::string_view path) -> Status {
    const bool entries = path.ends_with('/') || path.ends_with("/.") || path == ".";
    if (const size_t dot = path.find("/./");
        dot != std::string_view::npos && dot > path.find_first_not_of("./"))
      return {StatusCode::kInvalidArgument,
              "rsync's '/./' is not supported; make what is before it the source"};
    PathList* at = &top;
    while (!path.empty()) {
      const std::string_view name = TakeUntil(&path, '/');
      if (name == "..") return {StatusCode::kInvalidArgument, "it has a '..'; list paths below the source"};
      if (!name.empty() && name != ".") at = &at->listed[std::string(name)];
      at->followed |= entries || !path.empty();
    }
    if (entries || recursive) at->contents = recursive ? Contents::kEverything : Contents::kEntries;
    return Status::Ok();
  };
  CAIRN_RETURN_IF_ERROR(ForEachListed(text, separator, add));
  return top;
}

}  // namespace cairn::cli
