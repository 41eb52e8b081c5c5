#include "cli/transactions/script.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <string>
#include <utility>

#include "common/input_text.h"
#include "common/queue_attributes.h"

namespace cairn::cli {
namespace {

using ScriptKind = client::TransactionStep::Kind;

struct ScriptVerb {
  std::string_view name;
  ScriptKind kind;
  size_t operands;  // without the mode
  std::string_view usage;
};
constexpr std::array<ScriptVerb, 12> kScriptVerbs{{
    {"require-absent", ScriptKind::kRequireAbsent, 1, "PATH"},
    {"require-inode", ScriptKind::kRequireInode, 2, "PATH INODE"},
    {"require-version", ScriptKind::kRequireVersion, 2, "PATH VERSION"},
    {"put", ScriptKind::kPut, 2, "PATH TEXT [mode=OCTAL]"},
    {"put-file", ScriptKind::kPut, 2, "PATH LOCAL-FILE [mode=OCTAL]"},
    {"mkdir", ScriptKind::kMkdir, 1, "PATH [mode=OCTAL]"},
    {"symlink", ScriptKind::kSymlink, 2, "TARGET PATH"},
    {"link", ScriptKind::kLink, 2, "PATH NEW-PATH"},
    {"rename", ScriptKind::kRename, 2, "PATH NEW-PATH"},
    {"unlink", ScriptKind::kUnlink, 1, "PATH"},
    {"rmdir", ScriptKind::kRmdir, 1, "PATH"},
    {"advance", ScriptKind::kAdvance, 4, "PATH CONSUMER FROM TO"},
}};
constexpr size_t kMostScriptWords = 5;
constexpr std::string_view kScriptBlanks = " \t\r";
constexpr std::string_view kScriptMode = "mode=";

Status BadScript(std::string message) { return {StatusCode::kInvalidArgument, std::move(message)}; }

bool ParseScriptOctal(std::string_view text, uint32_t most, uint32_t* value) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), *value, 8);
  return error == std::errc() && end == text.data() + text.size() && *value <= most;
}

// `rest` begins behind the backslash.
Result<char> TakeScriptEscape(std::string_view& rest) {
  constexpr std::string_view kWritten = "nrt\\\"' ";
  constexpr std::string_view kMeant = "\n\r\t\\\"' ";
  if (uint32_t byte = 0; rest.size() >= 3 && ParseScriptOctal(rest.substr(0, 3), 0377, &byte)) {
    rest.remove_prefix(3);
    return static_cast<char>(byte);
  }
  const size_t known = rest.empty() ? std::string_view::npos : kWritten.find(rest.front());
  if (known == std::string_view::npos)
    return BadScript(R"(unknown escape; write \n, \r, \t, \\, \" or three octal digits)");
  rest.remove_prefix(1);
  return kMeant[known];
}

Result<std::string> TakeScriptWord(std::string_view& rest) {
  std::string word;
  char quote = 0;
  bool has_bare_text = false;
  while (!rest.empty() && (quote != 0 || kScriptBlanks.find(rest.front()) == std::string_view::npos)) {
    const char next = rest.front();
    rest.remove_prefix(1);
    if (next == '\0') return BadScript("a NUL byte; the input must be text in UTF-8");
    if (next == quote) {
      quote = 0;
    } else if (quote == 0 && (next == '"' || next == '\'')) {
      if (has_bare_text) return BadScript(R"(a quote inside a word; quote the whole word, as in '{"a":1}')");
      quote = next;
    } else if (next == '\\' && quote != '\'') {
      CAIRN_ASSIGN_OR_RETURN(const char meant, TakeScriptEscape(rest));
      word += meant;
    } else {
      word += next;
      has_bare_text |= quote == 0;
    }
  }
  if (quote != 0) return BadScript(R"(a quote is not closed; write a line break as \n)");
  return word;
}

// Stops at one word too many.
Result<std::vector<std::string>> SplitScriptLine(std::string_view rest) {
  std::vector<std::string> words;
  while (words.size() <= kMostScriptWords) {
    rest.remove_prefix(std::min(rest.find_first_not_of(kScriptBlanks), rest.size()));
    if (rest.empty() || rest.front() == '#') break;
    CAIRN_ASSIGN_OR_RETURN(words.emplace_back(), TakeScriptWord(rest));
  }
  return words;
}

Result<ScriptVerb> FindScriptVerb(const std::string& name) {
  std::vector<std::string> names;
  for (const ScriptVerb& verb : kScriptVerbs) {
    if (verb.name == name) return verb;
    names.emplace_back(verb.name);
  }
  return BadScript("there is no operation " + QuoteInput(name) + DidYouMean(name.substr(0, 64), names) +
                   " (see `cairn transaction --help`)");
}

Result<ScriptLine> ParseScriptWords(std::vector<std::string> words) {
  CAIRN_ASSIGN_OR_RETURN(const ScriptVerb verb, FindScriptVerb(words.front()));
  ScriptLine line{.step = {.kind = verb.kind}, .from_file = verb.name == "put-file"};
  const bool takes_mode = verb.kind == ScriptKind::kPut || verb.kind == ScriptKind::kMkdir;
  if (takes_mode && words.size() == verb.operands + 2 && words.back().starts_with(kScriptMode)) {
    if (!ParseScriptOctal(words.back().substr(kScriptMode.size()), 07777, &line.step.mode.emplace()))
      return BadScript(QuoteInput(words.back()) + " is not a mode such as mode=644");
    words.pop_back();
  }
  if (words.size() != verb.operands + 1)
    return BadScript("write `" + words.front() + " " + std::string(verb.usage) +
                     "`, and quote what contains spaces");
  if (verb.kind == ScriptKind::kSymlink) std::swap(words[1], words[2]);
  line.step.path = std::move(words[1]);
  if (verb.kind == ScriptKind::kRequireInode || verb.kind == ScriptKind::kRequireVersion) {
    const auto number = client::ParseFileVersion(words[2] + ".0");
    const bool bare = verb.kind == ScriptKind::kRequireInode && number.ok();
    CAIRN_ASSIGN_OR_RETURN(line.step.version, bare ? number : client::ParseFileVersion(words[2]));
  } else if (verb.kind == ScriptKind::kAdvance) {
    const auto from = ParseQueueOffset(words[3]), to = ParseQueueOffset(words[4]);
    if (!from || !to) return BadScript(QuoteInput(words[from ? 4 : 3]) + " is not an offset");
    line.step.argument = std::move(words[2]);
    line.step.from_offset = *from;
    line.step.offset = *to;
  } else if (verb.operands == 2) {
    line.step.argument = std::move(words[2]);
  }
  return line;
}

Status AddScriptLine(std::string_view text, size_t number, std::vector<ScriptLine>* lines) {
  CAIRN_ASSIGN_OR_RETURN(std::vector<std::string> words, SplitScriptLine(text));
  if (words.empty()) return Status::Ok();
  if (lines->size() == kMaxTransactionSteps) {
    return BadScript("a transaction has at most " + std::to_string(kMaxTransactionSteps) +
                     " operations; fill a directory and rename that");
  }
  CAIRN_ASSIGN_OR_RETURN(lines->emplace_back(), ParseScriptWords(std::move(words)));
  lines->back().number = number;
  return Status::Ok();
}

}  // namespace

Result<std::vector<ScriptLine>> ParseTransactionScript(std::string_view text) {
  constexpr std::string_view kMark = "\xef\xbb\xbf";
  if (text.starts_with(kMark)) text.remove_prefix(kMark.size());
  std::vector<ScriptLine> lines;
  for (size_t number = 1; !text.empty(); ++number) {
    const std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    if (const Status added = AddScriptLine(line, number, &lines); !added.ok())
      return added.WithContext("line " + std::to_string(number));
  }
  if (lines.empty()) return BadScript("the input has no operations (see `cairn transaction --help`)");
  return lines;
}

}  // namespace cairn::cli
