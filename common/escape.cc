#include "common/escape.h"

#include <cstddef>

namespace cairn {
namespace {

constexpr char32_t kNotUtf8 = 0xFFFFFFFF;
constexpr size_t kOctalEscapeBytes = 4;

struct Utf8Character {
  char32_t code = kNotUtf8;
  size_t bytes = 1;
};

// RFC 3629: no overlong forms, no surrogates, nothing above U+10FFFF. `text` is not empty.
Utf8Character FirstCharacter(std::string_view text) {
  const auto lead = static_cast<unsigned char>(text.front());
  if (lead < 0x80) return {lead, 1};
  const size_t bytes = 2U + (lead >= 0xE0 ? 1U : 0U) + (lead >= 0xF0 ? 1U : 0U);
  if (lead < 0xC2 || lead > 0xF4 || text.size() < bytes) return {};
  char32_t code = lead & (0x7FU >> bytes);
  for (const char c : text.substr(1, bytes - 1)) {
    const auto next = static_cast<unsigned char>(c);
    if ((next & 0xC0U) != 0x80) return {};
    code = (code << 6U) | (next & 0x3FU);
  }
  const bool overlong = (bytes == 3 && code < 0x800) || (bytes == 4 && code < 0x10000);
  if (overlong || (code >= 0xD800 && code <= 0xDFFF) || code > 0x10FFFF) return {};
  return {code, bytes};
}

// Joiners and direction marks are not listed: ordinary Persian, Hebrew and emoji names contain them.
bool IsControlCharacter(char32_t code) {
  return code < 0x20 || (code >= 0x7F && code <= 0x9F) || (code >= 0x2028 && code <= 0x202E) ||
         (code >= 0x2066 && code <= 0x2069);
}

bool StartsWithNameEscape(std::string_view text) {
  if (text.size() < kOctalEscapeBytes || text[0] != '\\') return false;
  const auto octal = [](char c) { return c >= '0' && c <= '7'; };
  return text.starts_with("\\134") ||
         ((text[1] == '2' || text[1] == '3') && octal(text[2]) && octal(text[3]));
}

// Escapes what is not UTF-8, and each character for which selected(code, text from there on) holds.
template <typename Predicate>
std::string EscapeSelected(std::string_view rest, Predicate selected) {
  std::string text;
  text.reserve(rest.size());
  while (!rest.empty()) {
    const auto [code, bytes] = FirstCharacter(rest);
    if (code == kNotUtf8 || selected(code, rest)) {
      for (const char c : rest.substr(0, bytes)) {
        const unsigned byte = static_cast<unsigned char>(c);
        text += '\\';
        for (const unsigned shift : {6U, 3U, 0U}) text += static_cast<char>('0' + ((byte >> shift) & 7U));
      }
    } else {
      text += rest.substr(0, bytes);
    }
    rest.remove_prefix(bytes);
  }
  return text;
}

}  // namespace

std::string EscapeLine(std::string_view bytes) {
  return EscapeSelected(bytes, [](char32_t code, std::string_view) { return IsControlCharacter(code); });
}

std::string EscapeLines(std::string_view bytes) {
  return EscapeSelected(bytes, [](char32_t code, std::string_view) {
    return IsControlCharacter(code) && code != '\n' && code != '\t';
  });
}

std::string EscapeJsonControls(std::string_view json) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string text;
  text.reserve(json.size());
  while (!json.empty()) {
    const auto [code, bytes] = FirstCharacter(json);
    if (code >= 0x7F && IsControlCharacter(code)) {
      text += "\\u";
      for (const unsigned shift : {12U, 8U, 4U, 0U}) text += kDigits[(code >> shift) & 0xFU];
    } else {
      text += json.substr(0, bytes);
    }
    json.remove_prefix(bytes);
  }
  return text;
}

bool IsUtf8(std::string_view bytes) {
  while (!bytes.empty()) {
    const Utf8Character first = FirstCharacter(bytes);
    if (first.code == kNotUtf8) return false;
    bytes.remove_prefix(first.bytes);
  }
  return true;
}

std::string EscapeInvalidUtf8(std::string_view bytes) {
  return EscapeSelected(bytes, [](char32_t, std::string_view) { return false; });
}

std::string EncodeName(std::string_view bytes) {
  return EscapeSelected(bytes, [](char32_t, std::string_view rest) { return StartsWithNameEscape(rest); });
}

std::string DecodeName(std::string_view text) {
  std::string bytes;
  while (!text.empty()) {
    if (StartsWithNameEscape(text)) {
      bytes += static_cast<char>((text[1] - '0') * 64 + (text[2] - '0') * 8 + (text[3] - '0'));
      text.remove_prefix(kOctalEscapeBytes);
    } else {
      bytes += text.front();
      text.remove_prefix(1);
    }
  }
  return bytes;
}

}  // namespace cairn
