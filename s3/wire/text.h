// The encodings of numbers, bytes and times in S3.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base64.h"

namespace cairn::s3 {

std::string_view Trim(std::string_view text, std::string_view padding = " \t");
// Empty text has no parts.
std::vector<std::string_view> Split(std::string_view text, char separator);
// `words` are separated by spaces.
bool Among(std::string_view words, std::string_view word);
// In the pattern, * stands for any text and ? for one character.
bool MatchesPattern(std::string_view pattern, std::string_view text);
// Digits only.
std::optional<uint64_t> ParseNumber(std::string_view text, int base = 10);

std::string Hex(std::string_view bytes);

// Escapes all but the unreserved characters of RFC 3986 and those in `kept`.
std::string UriEncode(std::string_view bytes, std::string_view kept = "");
std::optional<std::string> UriDecode(std::string_view text);

std::string HttpDate(int64_t unix_seconds);  // "Fri, 24 May 2013 00:00:00 GMT"
std::string IsoDate(int64_t unix_seconds);   // "2013-05-24T00:00:00.000Z"
// Either of these, or "20130524T000000Z".
std::optional<int64_t> ParseDate(std::string_view text);

}  // namespace cairn::s3
