#include "common/config_file.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "common/input_text.h"

namespace cairn {
namespace {

// Comments and empty lines count against neither.
constexpr size_t kMaxConfigValues = 10'000;  // and lines
constexpr size_t kMaxConfigMib = 1;
// Without a bound, each of a line's unclosed typographic quotes would be followed to its end.
constexpr int kMaxInnerQuotes = 8;
constexpr size_t kShortestSecret = 32;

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
    int inner = 0;
    for (size_t at = open.size(); at < text.size() && text[at] != '\n'; ++at) {
      if (text.substr(at).starts_with(close)) return QuotedString{content, at + close.size()};
      if (text.substr(at).starts_with(open) && ++inner > kMaxInnerQuotes) break;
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
  if (line.find('#') == std::string_view::npos && line.find(';') == std::string_view::npos) return line;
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
    size_t bytes = 0;
    for (size_t number = 1; !text.empty(); ++number) {
      const std::string_view line = text.substr(0, text.find('\n'));
      text.remove_prefix(std::min(line.size() + 1, text.size()));
      const std::string_view bare = line.empty() ? line : WithoutComment(line);
      if (bare.empty()) continue;
      bytes += bare.size();
      if (lines_.size() == kMaxConfigValues || bytes > kMaxConfigMib << 20) {
        unread_line_ = number;
        break;
      }
      lines_.push_back({bare, number, BracketBalance(bare)});
    }
  }

  std::vector<ConfigEntry> Parse() {
    std::vector<ConfigEntry> entries;
    for (size_t values = 0; next_ < lines_.size();) {
      const std::string_view line = lines_[next_++].text;
      if (line.starts_with('[') && line.ends_with(']')) {
        section_ = CanonicalKey(Unquote(line.substr(1, line.size() - 2)));
        if (section_ == "default" || section_ == "[default]") section_.clear();
        continue;
      }
      ConfigEntry entry = ParseEntry(line);
      // A quoted list of addresses is split later.
      for (const std::string& item : entry.items)
        values += 1 + static_cast<size_t>(std::ranges::count(item, ','));
      if (values > kMaxConfigValues) {
        unread_line_ = entry.line;
        break;
      }
      entries.push_back(std::move(entry));
    }
    if (unread_line_ != 0) {
      entries.push_back({.line = unread_line_,
                         .error = "a configuration has at most " + std::to_string(kMaxConfigValues) +
                                  " lines or values and " + std::to_string(kMaxConfigMib) +
                                  " MiB, not counting comments; is this the right file?",
                         .over_limit = true});
    }
    return entries;
  }

 private:
  struct Line {
    std::string_view text;  // without comment and padding; not empty
    size_t number;
    int bracket_balance;
  };

  ConfigEntry ParseEntry(std::string_view line) {
    const size_t equals = line.find('=');
    ConfigEntry entry;
    entry.line = lines_[next_ - 1].number;
    entry.section = section_;
    entry.name = Unquote(line.substr(0, equals));
    entry.has_value = equals != std::string_view::npos;
    std::string value(entry.has_value ? TrimPadding(line.substr(equals + 1)) : "true");
    if (line.find('\0') != std::string_view::npos) {
      entry.error = "the line contains a NUL byte; save the file as UTF-8 text";
    } else if (entry.name.empty() || entry.name.find_first_of(" \t:") != std::string::npos) {
      entry.error = "expected `name = value`, not " + QuoteInput(line);
    } else if (line.size() >= kShortestSecret &&
               line.find_first_not_of("0123456789abcdef") == std::string_view::npos) {
      entry.error = "this line looks like a key or a token, so it is not shown; is this the right file?";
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
    for (int open = BracketBalance(value); open > 0; open += lines_[end++].bracket_balance) {
      if (end == lines_.size() || open > 1) return false;
    }
    while (next_ < end) value.append("\n").append(lines_[next_++].text);
    return true;
  }

  std::vector<Line> lines_;
  size_t unread_line_ = 0;  // the first beyond the limits
  size_t next_ = 0;
  std::string section_;
};

}  // namespace

std::vector<ConfigEntry> ParseConfig(std::string_view text) { return ConfigParser(text).Parse(); }

}  // namespace cairn
