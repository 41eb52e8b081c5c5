// Upper bounds on the memory that a document takes once it is parsed, known before it is.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::s3 {

// Includes the copies of its text in an answer, which repeats the keys of a batch delete, escaped.
inline uint64_t ParsedXmlBytes(std::string_view text) {
  constexpr uint64_t kNodeBytes = 65;  // with its share of a page's header
  constexpr uint64_t kCopies = 4;
  constexpr uint64_t kEscapedBytes = 5;
  uint64_t bytes = 0;
  for (const unsigned char c : text) {
    bytes += kCopies * (c < ' ' || c > '~' || c == '>' || c == '&' ? kEscapedBytes : 1);
    if (c == '<') bytes += 2 * kNodeBytes;  // an element, and the text before it
    if (c == '=') bytes += kNodeBytes;
  }
  return bytes;
}

inline uint64_t ParsedJsonBytes(std::string_view text) {
  constexpr uint64_t kValueBytes = 256;
  constexpr uint64_t kCopies = 8;
  uint64_t bytes = 0;
  for (const char c : text) bytes += c == '[' || c == '{' || c == ',' || c == ':' ? kValueBytes : kCopies;
  return bytes;
}

}  // namespace cairn::s3
