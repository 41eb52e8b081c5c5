#include "common/input_text.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <fstream>
#include <numeric>

#include "common/escape.h"
#include "common/terminal.h"

namespace cairn {
namespace {

constexpr size_t kMaxTextMib = 16;
constexpr ptrdiff_t kMaxJsonValues = 131'072;
constexpr ptrdiff_t kMaxJsonControls = 1'000'000;
constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";

void AppendCodePoint(uint32_t point, std::string& text) {
  static constexpr std::array<uint32_t, 4> kLeadBits = {0, 0xC0, 0xE0, 0xF0};
  size_t trailing = 0;
  for (const uint32_t limit : {0x80U, 0x800U, 0x10000U}) trailing += point >= limit ? 1 : 0;
  text += static_cast<char>(kLeadBits[trailing] | point >> (6 * trailing));
  while (trailing-- > 0) text += static_cast<char>(0x80 | (point >> (6 * trailing) & 0x3F));
}

// `bytes` begins with a byte order mark.
std::string Utf16ToUtf8(std::string_view bytes) {
  const size_t high = bytes.front() == '\xFE' ? 0 : 1;
  const auto unit = [&](size_t at) {
    return uint32_t{static_cast<uint8_t>(bytes[at + high])} << 8 | static_cast<uint8_t>(bytes[at + 1 - high]);
  };
  std::string text;
  for (size_t at = 2; at + 1 < bytes.size(); at += 2) {
    uint32_t point = unit(at);
    if ((point & 0xFC00) == 0xD800 && at + 3 < bytes.size() && (unit(at + 2) & 0xFC00) == 0xDC00) {
      at += 2;
      point = 0x10000 + ((point & 0x3FF) << 10 | (unit(at) & 0x3FF));
    }
    AppendCodePoint(point, text);
  }
  return text;
}

// Optimal string alignment distance: insertions, deletions, substitutions and swaps of neighbours.
size_t EditDistance(std::string_view a, std::string_view b) {
  std::vector<size_t> row(b.size() + 1);
  std::iota(row.begin(), row.end(), size_t{0});
  std::vector<size_t> above = row;
  std::vector<size_t> two_above = row;
  for (size_t i = 1; i <= a.size(); ++i) {
    two_above.swap(above);
    above.swap(row);
    row[0] = i;
    for (size_t j = 1; j <= b.size(); ++j) {
      row[j] = std::min({above[j] + 1, row[j - 1] + 1, above[j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1)});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
        row[j] = std::min(row[j], two_above[j - 2] + 1);
    }
  }
  return row.back();
}

}  // namespace

WarningSink WarnTo(std::ostream& stream, const std::string& program) {
  return [&stream, program](const std::string& message) {
    PrintMessage(stream, program, "warning: " + message);
  };
}

std::string DecodeText(std::string_view bytes) {
  const bool utf16 = bytes.starts_with("\xFF\xFE") || bytes.starts_with("\xFE\xFF");
  const std::string converted = utf16 ? Utf16ToUtf8(bytes) : std::string();
  std::string_view rest = utf16 ? converted : bytes;
  if (rest.find('\r') == std::string_view::npos && rest.find(kByteOrderMark) == std::string_view::npos)
    return std::string(rest);
  std::string text;
  while (!rest.empty()) {
    // At the start of any line, since files get concatenated.
    if (rest.starts_with(kByteOrderMark) && (text.empty() || text.back() == '\n')) {
      rest.remove_prefix(kByteOrderMark.size());
      continue;
    }
    text += rest.front() == '\r' ? '\n' : rest.front();
    rest.remove_prefix(rest.starts_with("\r\n") ? 2 : 1);
  }
  return text;
}

Result<std::string> ReadTextStream(std::istream& stream, const std::string& path) {
  std::string bytes;
  std::array<char, 4096> block{};
  while (stream) {
    stream.read(block.data(), block.size());
    if (stream.bad()) return ErrnoStatus(errno, "read " + path);
    bytes.append(block.data(), static_cast<size_t>(stream.gcount()));
    if (bytes.size() > kMaxTextMib << 20)
      return Status(StatusCode::kMalformed, path + " is larger than " + std::to_string(kMaxTextMib) + " MiB");
  }
  return DecodeText(bytes);
}

Result<std::string> ReadTextFile(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  if (!file) return ErrnoStatus(errno == ENOTDIR ? ENOENT : errno, "open " + path);
  return ReadTextStream(file, path);
}

Status CheckJsonSize(std::string_view text) {
  if (std::ranges::count_if(text, [](char c) { return c == ',' || c == '[' || c == '{'; }) > kMaxJsonValues)
    return {StatusCode::kMalformed, "it has more than " + std::to_string(kMaxJsonValues) + " values"};
  if (std::ranges::count_if(text, [](unsigned char c) { return c < ' '; }) > kMaxJsonControls)
    return {StatusCode::kMalformed, "it has more than " + std::to_string(kMaxJsonControls) +
                                        " line ends and other control characters"};
  return Status::Ok();
}

std::string_view TrimPadding(std::string_view text) {
  static constexpr std::array<std::string_view, 10> kPadding = {" ",  "\t",     "\n",     "\r",     "\v",
                                                                "\f", "\u00A0", "\u2009", "\u202F", "\u200B"};
  for (size_t before = 0; before != text.size();) {
    before = text.size();
    for (const std::string_view space : kPadding) {
      if (text.starts_with(space)) text.remove_prefix(space.size());
      if (text.ends_with(space)) text.remove_suffix(space.size());
    }
  }
  return text;
}

std::string AsciiLower(std::string_view text) {
  std::string lower(text);
  for (char& c : lower) {
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  }
  return lower;
}

std::string CanonicalKey(std::string_view key) {
  std::string canonical = AsciiLower(TrimPadding(key));
  canonical.erase(0, canonical.find_first_not_of('-'));
  std::replace(canonical.begin(), canonical.end(), '-', '_');
  return canonical;
}

std::string QuoteInput(std::string_view text) {
  constexpr size_t kMaxBytes = 80;
  return '\'' + EscapeLine(text.substr(0, kMaxBytes)) + (text.size() > kMaxBytes ? "...'" : "'");
}

std::string ShortenMessage(const std::string& message) {
  constexpr size_t kEndBytes = 500;
  if (message.size() <= 2 * kEndBytes) return message;
  return message.substr(0, kEndBytes) + "..." + message.substr(message.size() - kEndBytes);
}

std::string NearestName(std::string_view typed, const std::vector<std::string>& names) {
  constexpr size_t kMaxComparedBytes = 256;
  const std::string key = CanonicalKey(typed.substr(0, kMaxComparedBytes));
  std::string nearest;
  std::pair<bool, size_t> least{true, SIZE_MAX};
  for (const std::string& name : names) {
    const std::string candidate = CanonicalKey(name);
    const size_t shorter = std::min(key.size(), candidate.size());
    const size_t distance = EditDistance(key, candidate);
    const bool misspelt = distance < shorter && distance <= (std::max(key.size(), candidate.size()) + 1) / 3;
    const bool partial = shorter >= 3 && (candidate.starts_with(key) || key.starts_with(candidate) ||
                                          candidate.ends_with('_' + key));
    // An abbreviation comes first: no-clob is no-clobber, although no-glob is nearer.
    const std::pair rank{!candidate.starts_with(key), distance};
    if ((misspelt || partial) && rank < least) {
      least = rank;
      nearest = name;
    }
  }
  return nearest;
}

std::string DidYouMean(std::string_view typed, const std::vector<std::string>& names) {
  const std::string nearest = NearestName(typed, names);
  return nearest.empty() ? nearest : "; did you mean '" + nearest + "'?";
}

}  // namespace cairn
