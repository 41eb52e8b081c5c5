// The types that browsers show. /etc/mime.types would differ between gateways, and containers lack it.
//
// Thread-safety: pure functions.
#pragma once

#include <string_view>

#include "common/input_text.h"
#include "s3/wire/request.h"

namespace cairn::s3 {

// Empty if the extension is unknown.
inline std::string_view MediaTypeOf(std::string_view name) {
  static const Fields kTypes{
      {"avif", "image/avif"},       {"css", "text/css"},          {"csv", "text/csv"},
      {"gif", "image/gif"},         {"htm", "text/html"},         {"html", "text/html"},
      {"ico", "image/x-icon"},      {"jpeg", "image/jpeg"},       {"jpg", "image/jpeg"},
      {"js", "text/javascript"},    {"json", "application/json"}, {"m3u8", "application/vnd.apple.mpegurl"},
      {"mjs", "text/javascript"},   {"mp3", "audio/mpeg"},        {"mp4", "video/mp4"},
      {"ogg", "audio/ogg"},         {"pdf", "application/pdf"},   {"png", "image/png"},
      {"svg", "image/svg+xml"},     {"txt", "text/plain"},        {"vtt", "text/vtt"},
      {"wasm", "application/wasm"}, {"wav", "audio/wav"},         {"webm", "video/webm"},
      {"webp", "image/webp"},       {"woff", "font/woff"},        {"woff2", "font/woff2"},
      {"xml", "application/xml"}};
  const size_t dot = name.rfind('.');
  return dot == std::string_view::npos ? "" : ValueOf(kTypes, AsciiLower(name.substr(dot + 1)));
}

}  // namespace cairn::s3
