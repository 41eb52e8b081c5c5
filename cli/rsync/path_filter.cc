#include "cli/rsync/path_filter.h"

#include <fnmatch.h>

#include <algorithm>
#include <functional>

namespace cairn::cli {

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

namespace {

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
      if (pattern[0] == '\\' && pattern.size() > 1) length = 2;
      step.bytes.set(static_cast<uint8_t>(pattern[length - 1]));
    }
  }
  return steps;
}

Status PathFilter::Add(std::string_view pattern, bool include) {
  if (pattern == "!") *this = {};
  if (pattern == "!" || pattern.empty()) return Status::Ok();
  if (pattern.starts_with("+ ") || pattern.starts_with("- ")) {
    include = pattern[0] == '+';
    pattern.remove_prefix(2);
  }
  return AddPattern(pattern, include ? kInclude : kExclude);
}

Status PathFilter::AddRule(std::string_view rule) {
  constexpr std::pair<std::string_view, std::string_view> kNames[] = {
      {"+", "include"}, {"-", "exclude"}, {"P", "protect"},   {"!", "clear"}, {"H", "hide"},
      {"S", "show"},    {"R", "risk"},    {":", "dir-merge"}, {".", "merge"}};
  const auto refuse = [](const std::string& why) {
    return Status(StatusCode::kInvalidArgument, why + "; write '+ PATTERN', '- PATTERN' or 'P PATTERN'");
  };
  if (rule.empty()) return Status::Ok();
  const std::string_view word = rule.substr(0, rule.find_first_of(" _"));
  const auto* const name = std::ranges::find_if(kNames, [&](const auto& each) {
    return word.starts_with(each.first) || word.substr(0, word.find(',')) == each.second;
  });
  if (name == std::end(kNames)) return refuse("this is no kind of rule");
  const std::string kind(name->second);
  if (kind == "merge") return refuse("merge rules are not supported, but --exclude-from is");
  if (name > &kNames[3]) return refuse(kind + " rules are not supported");
  if (word != name->first && word != kind)
    return refuse("modifiers are not supported, and a space must follow the kind");
  if (kind == "clear") return word == rule ? Add("!", false) : refuse("clear takes no pattern");
  if (rule.size() <= word.size() + 1) return refuse("the pattern is missing");
  return AddPattern(rule.substr(word.size() + 1), kind == "include"   ? kInclude
                                                  : kind == "exclude" ? kExclude
                                                                      : kProtect);
}

Status PathFilter::AddPattern(std::string_view pattern, Kind kind) {
  Rule rule{.kind = kind};
  if (pattern.ends_with(' ') || pattern.ends_with('\t')) padded_.emplace_back(pattern);
  rule.only_directories = pattern.ends_with('/');
  if (rule.only_directories) pattern.remove_suffix(1);
  rule.with_directory = pattern.ends_with("***");
  rule.anchored = pattern.starts_with('/') || pattern.starts_with("**");
  const std::string rooted = (rule.anchored ? "" : "/") + std::string(pattern);
  rule.tail = rooted;
  if (rooted.find_first_of("*?[") != std::string::npos) {
    CAIRN_ASSIGN_OR_RETURN(rule.steps, StepsOf(rooted));
    rule.head = rooted.substr(0, rooted.find_first_of("*?[\\"));
    rule.tail = rooted.substr(rooted.find_last_of("*?[]\\") + 1);
  }
  const size_t slash = rule.tail.rfind('/');
  (slash == std::string::npos ? others_ : by_name_[rule.tail.substr(slash + 1)]).push_back(rules_.size());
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
  if (!path.ends_with(tail)) return false;
  if (steps.empty()) return !anchored || path.size() == tail.size();
  if (anchored ? !path.starts_with(head) : path.find(head) == std::string_view::npos) return false;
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
  return Matches(path, is_directory, kInclude | kExclude);
}

bool PathFilter::Protects(std::string_view path, bool is_directory, bool deletes_excluded) const {
  return Matches(path, is_directory, deletes_excluded ? kProtect : kInclude | kExclude | kProtect);
}

bool PathFilter::Matches(std::string_view path, bool is_directory, int kinds) const {
  if (rules_.empty()) return false;
  const std::string slashed = "/" + std::string(path) + "/";
  const std::string_view rooted(slashed.data(), slashed.size() - 1);
  size_t first = rules_.size();
  const auto search = [&](const std::vector<size_t>& numbers) {
    for (const size_t number : numbers) {
      if (number > first) return;
      const Rule& rule = rules_[number];
      if ((rule.kind & kinds) == 0 || (rule.only_directories && !is_directory)) continue;
      if (rule.Matches(rooted) || (rule.with_directory && is_directory && rule.Matches(slashed)))
        first = number;
    }
  };
  const auto named = by_name_.find(std::string(rooted.substr(rooted.rfind('/') + 1)));
  if (named != by_name_.end()) search(named->second);
  search(others_);
  return first < rules_.size() && rules_[first].kind != kInclude;
}

}  // namespace cairn::cli
