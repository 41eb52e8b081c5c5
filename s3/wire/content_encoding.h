// Whether a Content-Encoding can be true of a file that a mount has changed.
//
// Thread-safety: a pure function.
#pragma once

#include <algorithm>
#include <cstddef>
#include <initializer_list>
#include <string>
#include <string_view>

#include "common/input_text.h"
#include "s3/wire/text.h"

namespace cairn::s3 {

inline constexpr size_t kEncodingSampleBytes = 512;

// `start` is the beginning of the content. Encodings that clients do not decode always fit.
inline bool FitsEncoding(std::string_view encodings, std::string_view start) {
  const std::string outermost = AsciiLower(Trim(encodings.substr(encodings.rfind(',') + 1)));
  const bool gzip = start.starts_with("\x1f\x8b");
  const bool zstd = start.starts_with("\x28\xb5\x2f\xfd") || start.find("\x2a\x4d\x18") == 1;  // or skippable
  if (outermost == "gzip" || outermost == "x-gzip") return gzip;
  if (outermost == "zstd") return zstd;
  if (outermost == "compress" || outermost == "x-compress") return start.starts_with("\x1f\x9d");
  if (outermost != "br" && outermost != "deflate") return true;
  // Brotli and bare deflate have no signature, so rule out text and the web's other formats.
  const bool text =
      std::ranges::all_of(start, [](unsigned char c) { return c >= ' ' || (c >= 9 && c <= 13); });
  const std::initializer_list<std::string_view> others = {"\x89PNG", "\xff\xd8\xff", "GIF8", "RIFF",
                                                          "%PDF",    "PK\3\4",       "wOF",  {"\0asm", 4}};
  return !gzip && !zstd && !text &&
         std::ranges::none_of(others, [&](std::string_view other) { return start.starts_with(other); });
}

}  // namespace cairn::s3
