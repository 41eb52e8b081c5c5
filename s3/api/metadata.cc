#include "s3/api/metadata.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/escape.h"
#include "common/input_text.h"
#include "s3/wire/content_encoding.h"
#include "s3/wire/digests.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr size_t kMaxMetadataBytes = 8 << 10;
constexpr size_t kMaxMetadataNameBytes = 240;

ptrdiff_t CharactersIn(std::string_view utf8) {
  return std::ranges::count_if(utf8, [](char c) { return (c & 0xc0) != 0x80; });
}

std::string WithoutAwsChunked(std::string_view encodings) {
  std::string kept;
  for (const std::string_view encoding : Split(encodings, ',')) {
    if (AsciiLower(Trim(encoding)) != "aws-chunked") kept.append(",").append(encoding);
  }
  return std::string(Trim(kept, ", "));
}

}  // namespace

bool IsStoredHeader(std::string_view name) {
  if (name.starts_with(kUserMetadataPrefix))
    return Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789!#$%&'*+-.^_`|~").empty();
  return name == "cache-control" || name == "content-disposition" || name == "content-encoding" ||
         name == "content-language" || name == "content-type" || name == "expires";
}

Result<Fields> AttributesInRequest(const Request& request) {
  Fields attributes;
  size_t bytes = 0;
  for (const auto& [name, value] : request.headers) {
    const bool of_user = name.starts_with(kUserMetadataPrefix);
    if (of_user && !IsStoredHeader(name))
      return Refuse(kInvalidArgument, QuoteInput(name) + " cannot be the name of a header");
    if (!IsStoredHeader(name)) continue;
    bytes += name.size() + value.size();
    if (bytes > kMaxMetadataBytes || name.size() > kMaxMetadataNameBytes)
      return Refuse(kMetadataTooLarge, "metadata takes at most 8 KiB, and a name 240 bytes");
    std::string stored = name == "content-encoding" ? WithoutAwsChunked(value) : value;
    if (of_user || !stored.empty()) attributes[name] = std::move(stored);
  }
  CAIRN_ASSIGN_OR_RETURN(const Fields tags, ParseQuery(request.Header("x-amz-tagging")));
  if (!tags.empty()) {
    CAIRN_ASSIGN_OR_RETURN(attributes[kTagsAttribute], EncodeTags(tags, kMaxObjectTags));
  }
  return attributes;
}

Result<Conditions> ConditionsInRequest(const Request& request) {
  Conditions conditions;
  for (const auto& [name, value] : request.headers) {
    bool valid = true;
    if (name == "if-match") conditions.if_match = value;
    if (name == "if-none-match") conditions.if_none_match = value;
    if (name == "x-amz-if-match-size") valid = (conditions.size = ParseNumber(value)).has_value();
    if (name == "x-amz-if-match-last-modified-time")
      valid = (conditions.modified_unix_seconds = ParseDate(value)).has_value();
    if (!valid) return Refuse(kInvalidArgument, name + " cannot be " + QuoteInput(value));
  }
  return conditions;
}

Result<std::string> EncodeTags(const Fields& tags, size_t limit) {
  if (tags.size() > limit) return Refuse(kInvalidTag, fmt::format("at most {} tags are possible", limit));
  std::string text;
  for (const auto& [key, value] : tags) {
    const bool plain = IsUtf8(key) && IsUtf8(value) &&
                       std::ranges::none_of(key + value, [](unsigned char c) { return c < ' '; });
    if (!plain || key.empty() || CharactersIn(key) > 128 || CharactersIn(value) > 256)
      return Refuse(kInvalidTag,
                    "tag " + QuoteInput(key) + ": a key has 1 to 128 characters, and a value up to 256");
    text += fmt::format("{}{}={}", text.empty() ? "" : "&", UriEncode(key), UriEncode(value));
  }
  if (text.size() > UINT16_MAX) return Refuse(kInvalidTag, "all tags together take at most 64 KiB");
  return text;
}

Result<Fields> TagsIn(pugi::xml_node root) {
  if (root.child("TagSet").empty()) return Refuse(kMalformedXML, "the request needs a TagSet");
  Fields tags;
  for (const pugi::xml_node tag : root.child("TagSet").children("Tag")) {
    if (!tags.emplace(TextOf(tag.child("Key")), TextOf(tag.child("Value"))).second)
      return Refuse(kInvalidTag, "two tags have the same key");
  }
  return tags;
}

std::string ChecksumText(const proto::ContentTag& tag) {
  return Base64(tag.checksum()) + (tag.composite() ? "-" + std::to_string(tag.parts()) : "");
}

void AddChecksum(const proto::ContentTag& tag, Fields* headers) {
  if (tag.checksum().empty()) return;
  (*headers)[ChecksumHeader(tag.checksum_kind())] = ChecksumText(tag);
  (*headers)["x-amz-checksum-type"] = ChecksumType(tag.composite());
}

void AddChecksum(const proto::ContentTag& tag, XmlWriter* xml) {
  if (!tag.checksum().empty())
    xml->Add("Checksum" + ChecksumName(tag.checksum_kind()), ChecksumText(tag))
        .Add("ChecksumType", ChecksumType(tag.composite()));
}

void AddOwner(std::string_view element, uint32_t uid, XmlWriter* xml) {
  xml->Open(element).Add("ID", uid).Add("DisplayName", uid).Close();
}

// In the order of RFC 9110, 13.2.2.
Result<bool> CheckReadConditions(const Request& request, const std::string& prefix, const Entry& entry) {
  const std::string etag = EtagOf(TagOf(entry));
  const int64_t modified = entry.attr().mtime().seconds();
  // `cp -p` and `mv` bring new content with an old mtime. Only a client that sends that very time has seen
  // it.
  const int64_t arrived = std::max(AgesSince(entry), entry.named_seconds());
  const std::string_view match = request.Header(prefix + "if-match");
  const int64_t until = ParseDate(request.Header(prefix + "if-unmodified-since")).value_or(INT64_MAX);
  if (match.empty() ? until != modified && arrived > until : !NamesEtag(match, etag))
    return Refuse(kPreconditionFailed, "a condition does not hold: the object has the ETag " + etag);
  std::string_view none_match = request.Header(prefix + "if-none-match");
  if (none_match.starts_with("W/")) none_match.remove_prefix(2);
  if (!none_match.empty()) return !NamesEtag(none_match, etag);
  const auto since = ParseDate(request.Header(prefix + "if-modified-since"));
  return !since || (*since != modified && arrived >= *since);
}

bool HasDoubtfulEncoding(const Entry& entry) {
  return entry.attributes().contains("content-encoding") && MayHaveChanged(entry);
}

Result<Entry> WithCheckedEncoding(const ObjectReader& reader, TransferBuffer& buffer) {
  Entry entry = reader.entry();
  if (!HasDoubtfulEncoding(entry)) return entry;
  std::string start;
  const auto take = [&](std::string_view piece) {
    start += piece;
    return Status::Ok();
  };
  CAIRN_RETURN_IF_ERROR(
      reader.Stream({0, std::min<uint64_t>(SizeOf(entry), kEncodingSampleBytes)}, buffer, take));
  if (!FitsEncoding(entry.attributes().at("content-encoding"), start))
    entry.mutable_attributes()->erase("content-encoding");
  return entry;
}

}  // namespace cairn::s3
