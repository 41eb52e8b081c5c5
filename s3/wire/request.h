// The head of an HTTP request.
//
// Thread-safety: a value.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>

#include "common/status.h"

namespace cairn::s3 {

using Fields = std::map<std::string, std::string, std::less<>>;
// Empty if there is none.
std::string_view ValueOf(const Fields& fields, std::string_view name);

// Fills the start of the buffer, which is not empty. 0: the body has ended.
using BodySource = std::function<Result<size_t>(std::span<char>)>;

struct Request {
  std::string_view Header(std::string_view name) const { return ValueOf(headers, name); }
  std::string_view Parameter(std::string_view name) const { return ValueOf(query, name); }

  std::string method;
  std::string raw_path;  // as it was sent
  std::string path;      // decoded, and never normalised
  Fields query;
  Fields headers;                      // names in lower case; repeated ones are joined by commas
  std::optional<uint64_t> body_bytes;  // none: it comes in HTTP chunks
};

// Refuses repeated names.
Result<Fields> ParseQuery(std::string_view text);
// Sets the paths and the query.
Status ParseTarget(std::string_view target, Request* request);

struct ByteRange {
  uint64_t offset = 0;
  uint64_t length = 0;
};
// nullopt: not a single range of bytes. A length of 0: it lies outside the object.
std::optional<ByteRange> ParseRange(std::string_view header, uint64_t size);
// Whether an If-Match or If-None-Match header names the ETag.
bool NamesEtag(std::string_view header, std::string_view etag);

}  // namespace cairn::s3
