// GET and HEAD of an object.

#include <fmt/format.h>

#include <numeric>

#include "common/input_text.h"
#include "s3/api/metadata.h"
#include "s3/api/operations.h"
#include "s3/store/uploads.h"
#include "s3/wire/media_types.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

// An object that was written at once, or changed through a mount, is one part.
proto::ObjectParts PartsOf(const Entry& entry) {
  proto::ObjectParts parts;
  uint64_t left = SizeOf(entry);
  const auto fits = [&](uint64_t size) { return size <= std::exchange(left, left - size); };
  if (parts.ParseFromString(AttributesOf(entry)[kPartsAttribute]) && !entry.content_tag().empty() &&
      !parts.sizes().empty() && std::cmp_equal(parts.sizes_size(), TagOf(entry).parts()) &&
      std::all_of(parts.sizes().begin(), parts.sizes().end(), fits) && left == 0)
    return parts;
  parts.Clear();
  parts.add_sizes(SizeOf(entry));
  return parts;
}

bool WantsChecksum(const Request& request) {
  return AsciiLower(request.Header("x-amz-checksum-mode")) == "enabled";
}

Result<std::optional<ByteRange>> ChoosePart(const Request& request, const Entry& entry, Fields* headers) {
  if (request.headers.contains("range")) return Refuse(kInvalidRequest, "give either Range or partNumber");
  CAIRN_ASSIGN_OR_RETURN(const uint64_t number, NumberIn(request.query, "partNumber", 0));
  const proto::ObjectParts parts = PartsOf(entry);
  if (number == 0 || std::cmp_greater(number, parts.sizes_size()))
    return Refuse(kInvalidPart, fmt::format("the object has parts 1 to {}", parts.sizes_size()));
  const int index = static_cast<int>(number) - 1;
  const proto::ContentTag tag = TagOf(entry);
  if (tag.parts() != 0) (*headers)["x-amz-mp-parts-count"] = std::to_string(parts.sizes_size());
  if (WantsChecksum(request) && index < parts.checksums_size()) {
    AddChecksum(tag, headers);
    (*headers)[ChecksumHeader(tag.checksum_kind())] = Base64(parts.checksums(index));
  }
  return std::optional(
      ByteRange{std::accumulate(parts.sizes().begin(), parts.sizes().begin() + index, uint64_t{0}),
                parts.sizes(index)});
}

// nullopt: all of it.
Result<std::optional<ByteRange>> ChooseRange(const Request& request, const Entry& entry, Fields* headers) {
  if (request.query.contains("partNumber")) return ChoosePart(request, entry, headers);
  const std::string_view validator = request.Header("if-range");
  const bool same =
      validator.empty() || validator == (*headers)["ETag"] || validator == (*headers)["Last-Modified"];
  const auto range = same ? ParseRange(request.Header("range"), SizeOf(entry)) : std::nullopt;
  if (range && range->length == 0)
    return Refuse(kInvalidRange, fmt::format("the range lies outside the object's {} bytes", SizeOf(entry)));
  if (!range && WantsChecksum(request)) AddChecksum(TagOf(entry), headers);
  return range;
}

Fields HeadersOfObject(const Call& call, const Entry& entry) {
  constexpr std::string_view kOverride = "response-";
  Fields headers = AttributesOf(entry);
  for (const auto& [name, value] : call.request().query) {
    if (name.starts_with(kOverride)) headers[name.substr(kOverride.size())] = value;
  }
  std::erase_if(headers, [](const auto& field) { return !IsStoredHeader(field.first); });
  const std::string_view guess = entry.content_tag().empty() ? MediaTypeOf(call.name().key) : "";
  const bool guessed = !guess.empty() && headers.emplace("content-type", guess).second;
  headers.emplace("content-type", IsDirectory(entry) ? "application/x-directory" : "binary/octet-stream");
  // A page gets an origin of its own, even where a proxy serves it under the console's. Browsers show no PDF
  // that way.
  if (guessed || call.requester().anonymous()) {
    headers["X-Content-Type-Options"] = "nosniff";
    if (headers["content-type"] != "application/pdf")
      headers["Content-Security-Policy"] =
          "sandbox allow-scripts allow-forms allow-popups allow-modals allow-downloads";
  }
  AddExpiration(call, {call.name().key, SizeOf(entry), AgesSince(entry), TagsOf(entry)}, &headers);
  headers["ETag"] = EtagOf(TagOf(entry));
  headers["Last-Modified"] = HttpDate(entry.attr().mtime().seconds());
  headers["Accept-Ranges"] = "bytes";
  if (const size_t tags = TagsOf(entry).size();
      tags != 0 &&
      call.requester()
          .CheckNotDenied({"GetObjectTagging", call.request().query.contains("versionId")}, call.name())
          .ok())
    headers["x-amz-tagging-count"] = std::to_string(tags);
  return headers;
}

// `reader` is null for HEAD. The answer begins only with its first bytes, so that an early failure has a
// status.
Status SendObject(Call& call, const Entry& entry, const ObjectReader* reader) {
  Exchange& exchange = call.exchange();
  Fields headers = HeadersOfObject(call, entry);
  CAIRN_ASSIGN_OR_RETURN(const bool modified, CheckReadConditions(call.request(), "", entry));
  if (!modified) {
    exchange.headers().merge(headers);
    return exchange.Answer(304);
  }
  CAIRN_ASSIGN_OR_RETURN(const auto chosen, ChooseRange(call.request(), entry, &headers));
  const ByteRange range = chosen.value_or(ByteRange{0, SizeOf(entry)});
  const bool partial = chosen && range.length != 0;
  if (partial)
    headers["Content-Range"] =
        fmt::format("bytes {}-{}/{}", range.offset, range.offset + range.length - 1, SizeOf(entry));
  const auto deliver = [&](std::string_view piece) {
    if (exchange.status() == 0) {
      exchange.headers().merge(headers);
      exchange.Begin(partial ? 206 : 200, range.length);
    }
    return exchange.Write(piece);
  };
  CAIRN_RETURN_IF_ERROR(reader != nullptr && range.length != 0 ? reader->Stream(range, call.buffer(), deliver)
                                                               : deliver(""));
  return exchange.End();
}

Status AddObjectParts(const Request& request, const Entry& entry, XmlWriter* xml) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t page_size, PageSizeIn(request.headers, "x-amz-max-parts"));
  CAIRN_ASSIGN_OR_RETURN(const uint64_t marker, NumberIn(request.headers, "x-amz-part-number-marker", 0));
  const proto::ObjectParts parts = PartsOf(entry);
  const int first = static_cast<int>(std::min(marker, kMaxParts));
  const int end = std::min(parts.sizes_size(), first + static_cast<int>(page_size));
  xml->Open("ObjectParts").Add("PartsCount", parts.sizes_size()).Add("MaxParts", page_size);
  xml->Add("PartNumberMarker", marker)
      .Add("NextPartNumberMarker", end)
      .AddFlag("IsTruncated", end < parts.sizes_size());
  for (int index = first; index < end; ++index) {
    xml->Open("Part").Add("PartNumber", index + 1).Add("Size", parts.sizes(index));
    if (index < parts.checksums_size())
      xml->Add("Checksum" + ChecksumName(TagOf(entry).checksum_kind()), Base64(parts.checksums(index)));
    xml->Close();
  }
  xml->Close();
  return Status::Ok();
}

}  // namespace

Status GetObject(Call& call) {
  if (call.request().method == "HEAD") {
    CAIRN_ASSIGN_OR_RETURN(Entry entry, FindObject(call.volume(), call.name()));
    if (HasDoubtfulEncoding(entry)) {
      const auto reader = OpenObject(call.volume(), call.name());
      const Result<Entry> checked =
          reader.ok() ? WithCheckedEncoding(**reader, call.buffer()) : reader.status();
      if (checked.ok()) entry = *checked;  // HEAD works without chunkservers
    }
    return SendObject(call, entry, nullptr);
  }
  CAIRN_ASSIGN_OR_RETURN(const auto reader, OpenObject(call.volume(), call.name()));
  CAIRN_ASSIGN_OR_RETURN(const Entry entry, WithCheckedEncoding(*reader, call.buffer()));
  return SendObject(call, entry, reader.get());
}

Status GetObjectAttributes(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const Entry entry, FindObject(call.volume(), call.name()));
  const proto::ContentTag tag = TagOf(entry);
  const auto wanted = [&](std::string_view name) {
    return call.request().Header("x-amz-object-attributes").find(name) != std::string_view::npos;
  };
  XmlWriter xml("GetObjectAttributesResponse");
  if (wanted("ETag")) xml.Add("ETag", Trim(EtagOf(tag), "\""));
  if (wanted("Checksum") && !tag.checksum().empty()) {
    AddChecksum(tag, &xml.Open("Checksum"));
    xml.Close();
  }
  if (wanted("ObjectParts") && tag.parts() != 0)
    CAIRN_RETURN_IF_ERROR(AddObjectParts(call.request(), entry, &xml));
  if (wanted("StorageClass")) xml.Add("StorageClass", "STANDARD");
  if (wanted("ObjectSize")) xml.Add("ObjectSize", SizeOf(entry));
  call.exchange().headers()["Last-Modified"] = HttpDate(entry.attr().mtime().seconds());
  return call.Answer(xml);
}

}  // namespace cairn::s3
