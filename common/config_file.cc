#include "common/config_file.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "common/input_text.h"

namespace cairn {
namespace {

struct QuotedString {
  std::string content;
  size_t length = 0;  // in the source, with the quotes
};

// The quoted string that `text` begins with, if it ends on the same line. Only the quote itself can be
// escaped.
std::optional<QuotedString> LeadingQuoted(std::string_view text) {
  // Word processors and web pages substitute the typographic ones.
  static constexpr std::array<std::pair<std::string_view, std::string_view>, 5> kQuotes = {
      {{"\"", "\""}, {"'", "'"}, {"`", "`"}, {"\u201C", "\u201D"}, {"\u2018", "\u2019"}}};
  for (const auto& [open, close] : kQuotes) {
    if (!text.starts_with(open)) continue;
    std::string content;
    for (size_t at = open.size(); at < text.size() && text[at] != '\n'; ++at) {
      if (text.substr(at).starts_with(close)) return QuotedString{content, at + close.size()};
      if (text[at] == '\\' && text.substr(at + 1).starts_with(close)) ++at;
      content += text[at];
    }
  }
  return std::nullopt;
}

bool IsOneOf(char c, std::string_view characters) { return characters.find(c) != std::string_view::npos; }

// The first of `characters` outside quotes, or the text's size. An apostrophe within a word is no quote.
size_t FindUnquoted(std::string_view text, std::string_view characters) {
  size_t at = 0;
  while (at < text.size() && !IsOneOf(text[at], characters)) {
    const auto quoted =
        at == 0 || IsOneOf(text[at - 1], " \t\n=[,") ? LeadingQuoted(text.substr(at)) : std::nullopt;
    at += quoted ? quoted->length : 1;
  }
  return at;
}

std::string Unquote(std::string_view text) {
  text = TrimPadding(text);
  const auto quoted = LeadingQuoted(text);
  return quoted && quoted->length == text.size() ? quoted->content : std::string(text);
}

std::string_view WithoutComment(std::string_view line) {
  line = TrimPadding(line);
  size_t at = FindUnquoted(line, "#;");
  while (at > 0 && at < line.size() && line[at] == ';' && !IsOneOf(line[at - 1], " \t\"']"))
    at += 1 + FindUnquoted(line.substr(at + 1), "#;");
  return TrimPadding(line.substr(0, at));
}

// Opening brackets minus closing ones.
int BracketBalance(std::string_view text) {
  int balance = 0;
  for (size_t at = FindUnquoted(text, "[]"); at < text.size();
       at += 1 + FindUnquoted(text.substr(at + 1), "[]"))
    balance += text[at] == '[' ? 1 : -1;
  return balance;
}

// Not the IPv6 addresses "[::1]:9400" and "[::1], [::2]".
bool IsBracketedList(std::string_view value) {
  if (!value.starts_with('[') || !value.ends_with(']')) return false;
  const size_t next = 1 + FindUnquoted(value.substr(1), "[]");
  return next + 1 >= value.size() || value[next] == '[';
}

std::vector<std::string> SplitItems(std::string_view text, std::string_view separators) {
  std::vector<std::string> items;
  while (!(text = TrimPadding(text)).empty()) {
    const auto quoted = LeadingQuoted(text);
    const size_t end = quoted ? quoted->length : FindUnquoted(text, separators);
    if (end > 0) items.push_back(Unquote(text.substr(0, end)));
    text.remove_prefix(std::max<size_t>(end, 1));
  }
  return items;
}

void SetValue(std::string_view value, ConfigEntry& entry) {
  const bool bracketed = IsBracketedList(value);
  if (bracketed) value = value.substr(1, value.size() - 2);
  entry.items = SplitItems(value, bracketed || FindUnquoted(value, ",") < value.size() ? ",\n" : " \t");
  entry.explicit_list = entry.items.size() > 1 && (bracketed || LeadingQuoted(value));
  entry.value = entry.items.size() == 1 ? entry.items.front() : std::string(TrimPadding(value));
}

class ConfigParser {
 public:
  explicit ConfigParser(std::string_view text) {
    while (!text.empty()) {
      const std::string_view line = text.substr(0, text.find('\n'));
      lines_.push_back(WithoutComment(line));
      text.remove_prefix(std::min(line.size() + 1, text.size()));
    }
  }

  std::vector<ConfigEntry> Parse() {
    std::vector<ConfigEntry> entries;
    while (next_ < lines_.size()) {
      const std::string_view line = lines_[next_++];
      if (line.starts_with('[') && line.ends_with(']')) {
        section_ = CanonicalKey(Unquote(line.substr(1, line.size() - 2)));
        if (section_ == "default" || section_ == "[default]") section_.clear();
      } else if (!line.empty()) {
        entries.push_back(ParseEntry(line));
      }
    }
    return entries;
  }

 private:
  ConfigEntry ParseEntry(std::string_view line) {
    const size_t equals = line.find('=');
    ConfigEntry entry;
    entry.line = next_;
    entry.section = section_;
    entry.name = Unquote(line.substr(0, equals));
    entry.has_value = equals != std::string_view::npos;
    std::string value(entry.has_value ? TrimPadding(line.substr(equals + 1)) : "true");
    if (line.find('\0') != std::string_view::npos) {
      entry.error = "the line contains a NUL byte; save the file as UTF-8 text";
    } else if (entry.name.empty() || entry.name.find_first_of(" \t:") != std::string::npos) {
      entry.error = "expected `name = value`, not " + QuoteInput(line);
    } else if (value.starts_with('[') && !CompleteList(value)) {
      entry.error = "the list of " + QuoteInput(entry.name) + " has no closing ]";
    } else {
      SetValue(value, entry);
    }
    return entry;
  }

  // Appends the lines up to the closing bracket. Consumes none if there is no such bracket.
  bool CompleteList(std::string& value) {
    size_t end = next_;
    for (int open = BracketBalance(value); open > 0; open += BracketBalance(lines_[end++])) {
      if (end == lines_.size() || open > 1) return false;
    }
    while (next_ < end) value.append("\n").append(lines_[next_++]);
    return true;
  }

  std::vector<std::string_view> lines_;  // without comments and padding
  size_t next_ = 0;
  std::string section_;
};

}  // namespace

std::vector<ConfigEntry> ParseConfig(std::string_view text) { return ConfigParser(text).Parse(); }

}  // namespace cairn
