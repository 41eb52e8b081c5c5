#include "s3/wire/text.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <ctime>

namespace cairn::s3 {
namespace {

std::string FormatDate(int64_t unix_seconds, const char* format) {
  constexpr int64_t kEndOfYear9999 = 253'402'300'799;  // clients fail a whole listing over one odd date
  const time_t seconds = std::clamp<int64_t>(unix_seconds, 0, kEndOfYear9999);
  tm parts{};
  gmtime_r(&seconds, &parts);
  std::array<char, 40> text{};
  return {text.data(), strftime(text.data(), text.size(), format, &parts)};
}

}  // namespace

std::string_view Trim(std::string_view text, std::string_view padding) {
  text.remove_prefix(std::min(text.size(), text.find_first_not_of(padding)));
  return text.substr(0, text.find_last_not_of(padding) + 1);
}

std::vector<std::string_view> Split(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  for (size_t at = 0; !text.empty() && at <= text.size(); at += parts.back().size() + 1)
    parts.push_back(text.substr(at, text.find(separator, at) - at));
  return parts;
}

bool Among(std::string_view words, std::string_view word) {
  return std::ranges::count(Split(words, ' '), word) != 0;
}

bool MatchesPattern(std::string_view pattern, std::string_view text) {
  size_t place = 0;
  size_t after_star = 0;
  size_t resumed = 0;
  for (size_t at = 0; at < text.size();) {
    if (pattern.substr(place).starts_with('*')) {
      after_star = ++place;
      resumed = at;
    } else if (pattern.substr(place).starts_with('?')) {
      ++place;
      for (++at; at < text.size() && (text[at] & 0xc0) == 0x80;) ++at;
    } else if (pattern.substr(place).starts_with(text[at])) {
      ++place;
      ++at;
    } else if (after_star != 0) {
      place = after_star;
      at = ++resumed;
    } else {
      return false;
    }
  }
  return Trim(pattern.substr(place), "*").empty();
}

std::optional<uint64_t> ParseNumber(std::string_view text, int base) {
  uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), number, base);
  return error == std::errc() && end == text.end() ? std::optional(number) : std::nullopt;
}

std::string Hex(std::string_view bytes) {
  std::string text;
  for (const unsigned char byte : bytes)
    text += {"0123456789abcdef"[byte >> 4], "0123456789abcdef"[byte & 15]};
  return text;
}

std::string UriEncode(std::string_view bytes, std::string_view kept) {
  std::string text;
  for (const char c : bytes) {
    const auto byte = static_cast<unsigned char>(c);
    if (std::isalnum(byte) != 0 || c == '-' || c == '_' || c == '.' || c == '~' ||
        kept.find(c) != std::string_view::npos) {
      text += c;
    } else {
      text += {'%', "0123456789ABCDEF"[byte >> 4], "0123456789ABCDEF"[byte & 15]};
    }
  }
  return text;
}

std::optional<std::string> UriDecode(std::string_view text) {
  std::string bytes;
  for (size_t at = 0; at < text.size(); ++at) {
    if (text[at] != '%') {
      bytes += text[at];
      continue;
    }
    const auto byte = at + 2 < text.size() ? ParseNumber(text.substr(at + 1, 2), 16) : std::nullopt;
    if (!byte) return std::nullopt;
    bytes += static_cast<char>(*byte);
    at += 2;
  }
  return bytes;
}

std::string HttpDate(int64_t unix_seconds) { return FormatDate(unix_seconds, "%a, %d %b %Y %H:%M:%S GMT"); }
std::string IsoDate(int64_t unix_seconds) { return FormatDate(unix_seconds, "%Y-%m-%dT%H:%M:%S.000Z"); }

std::optional<int64_t> ParseDate(std::string_view text) {
  const std::string terminated(text);
  for (const char* format : {"%Y%m%dT%H%M%S", "%a, %d %b %Y %H:%M:%S", "%Y-%m-%dT%H:%M:%S"}) {
    tm parts{};
    const char* end = strptime(terminated.c_str(), format, &parts);
    if (end == nullptr) continue;
    const std::string_view zone = *end == '.' ? Trim(end + 1, "0123456789") : Trim(end);
    if (zone == "Z" || zone == "GMT" || zone == "UTC" || zone == "+0000" || zone == "-0000")
      return timegm(&parts);
  }
  return std::nullopt;
}

}  // namespace cairn::s3
