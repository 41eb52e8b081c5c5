#include "s3/wire/request.h"

#include <algorithm>

#include "common/input_text.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"

namespace cairn::s3 {

std::string_view ValueOf(const Fields& fields, std::string_view name) {
  const auto found = fields.find(name);
  return found == fields.end() ? std::string_view("") : found->second;
}

Result<Fields> ParseQuery(std::string_view text) {
  std::string spaced(text);
  std::ranges::replace(spaced, '+', ' ');
  Fields fields;
  for (const std::string_view pair : Split(spaced, '&')) {
    if (pair.empty()) continue;
    const size_t equals = std::min(pair.find('='), pair.size());
    const auto name = UriDecode(pair.substr(0, equals));
    const auto value = UriDecode(pair.substr(std::min(equals + 1, pair.size())));
    if (!name || !value) return Refuse(kInvalidURI, "a % in the query is not followed by two hex digits");
    if (!fields.emplace(*name, *value).second)
      return Refuse(kInvalidArgument, QuoteInput(*name) + " is given twice");
  }
  return fields;
}

Status ParseTarget(std::string_view target, Request* request) {
  const size_t mark = std::min(target.find('?'), target.size());
  request->raw_path = target.substr(0, mark);
  const auto path = UriDecode(request->raw_path);
  if (!path || !target.starts_with('/'))
    return Refuse(kInvalidURI, "the path must begin with /, and a % needs two hex digits");
  request->path = *path;
  CAIRN_ASSIGN_OR_RETURN(request->query, ParseQuery(target.substr(std::min(mark + 1, target.size()))));
  return Status::Ok();
}

std::optional<ByteRange> ParseRange(std::string_view header, uint64_t size) {
  constexpr std::string_view kUnit = "bytes=";
  if (!header.starts_with(kUnit)) return std::nullopt;
  const auto ends = Split(header.substr(kUnit.size()), '-');
  if (ends.size() != 2) return std::nullopt;
  const auto first = ParseNumber(ends[0]);
  auto last = ParseNumber(ends[1]);
  if (ends[0].empty() && last) return ByteRange{size - std::min(size, *last), std::min(size, *last)};
  if (ends[1].empty()) last = UINT64_MAX;
  if (!first || !last || *last < *first) return std::nullopt;
  return *first >= size ? ByteRange{} : ByteRange{*first, std::min(*last, size - 1) - *first + 1};
}

bool NamesEtag(std::string_view header, std::string_view etag) {
  return header == "*" || std::ranges::any_of(Split(header, ','), [&](std::string_view named) {
           return Trim(named, " \t\"") == Trim(etag, "\"");
         });
}

}  // namespace cairn::s3
