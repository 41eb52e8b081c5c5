// Multipart uploads.

#include <fmt/format.h>

#include "s3/api/metadata.h"
#include "s3/api/operations.h"
#include "s3/store/uploads.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr uint64_t kMinPartBytes = 5 << 20;

Uploads UploadsOf(const Call& call) { return {call.volume(), call.name().bucket}; }
Result<Upload> UploadOf(const Call& call) {
  return UploadsOf(call).Find(call.name().key, call.request().Parameter("uploadId"));
}

Result<uint64_t> ParsePartNumber(std::string_view text) {
  const uint64_t number = ParseNumber(Trim(text, " \t\r\n")).value_or(0);
  if (number == 0 || number > kMaxParts) return Refuse(kInvalidArgument, "a part's number is 1 to 10000");
  return number;
}

std::string ListedEtag(pugi::xml_node part) {
  return std::string(Trim(TextOf(part.child("ETag")), "\" \t\r\n"));
}

Result<std::vector<Entry>> ChooseParts(pugi::xml_node list, const std::map<uint64_t, Entry>& stored) {
  std::vector<Entry> parts;
  uint64_t last = 0;
  for (const pugi::xml_node listed : list.children("Part")) {
    CAIRN_ASSIGN_OR_RETURN(const uint64_t number, ParsePartNumber(TextOf(listed.child("PartNumber"))));
    if (number <= std::exchange(last, number))
      return Refuse(kInvalidPartOrder, "parts must be listed in ascending order");
    const auto found = stored.find(number);
    if (found == stored.end()) return Refuse(kInvalidPart, fmt::format("part {} was not uploaded", number));
    if (!found->second.readable()) return Refuse(kAccessDenied, "the upload is another user's");
    const proto::ContentTag tag = TagOf(found->second);
    const std::string checksum =
        TextOf(listed.child(("Checksum" + ChecksumName(tag.checksum_kind())).c_str()));
    if (ListedEtag(listed) != Hex(tag.md5()) || (!checksum.empty() && checksum != ChecksumText(tag)))
      return Refuse(kInvalidPart, fmt::format("part {} has another ETag or checksum", number));
    parts.push_back(found->second);
  }
  if (std::any_of(parts.begin(), parts.end() - 1,
                  [](const Entry& part) { return SizeOf(part) < kMinPartBytes; }))
    return Refuse(kEntityTooSmall, "every part but the last needs at least 5 MiB");
  return parts;
}

Result<proto::ContentTag> TagOfParts(const Request& request, const proto::UploadRecord& record,
                                     const std::vector<Entry>& parts) {
  CAIRN_ASSIGN_OR_RETURN(const StatedChecksum stated, ChecksumInHeaders(request));
  const bool planned = record.checksum_kind() != proto::CHECKSUM_NONE;
  const ChecksumKind kind = planned ? record.checksum_kind() : stated.kind;
  const std::string_view type = request.Header("x-amz-checksum-type");
  proto::ContentTag whole;
  whole.set_composite(planned ? record.composite()
                              : kind != proto::CHECKSUM_NONE && (!IsCrc(kind) || type == "COMPOSITE" ||
                                                                 stated.text.find('-') != std::string::npos));
  std::string md5s;
  std::string checksum;
  uint64_t size = 0;
  for (const Entry& part : parts) {
    const proto::ContentTag tag = TagOf(part);
    if (kind != proto::CHECKSUM_NONE && tag.checksum_kind() != kind)
      return Refuse(kInvalidRequest, "not every part has a checksum of type " + ChecksumName(kind));
    md5s += tag.md5();
    checksum = whole.composite() ? std::move(checksum) + tag.checksum()
                                 : CombineCrcs(kind, checksum, tag.checksum(), SizeOf(part));
    size += SizeOf(part);
  }
  whole.set_md5(DigestOf(proto::CHECKSUM_MD5, md5s));
  whole.set_parts(static_cast<uint32_t>(parts.size()));
  whole.set_checksum_kind(kind);
  whole.set_checksum(whole.composite() ? DigestOf(kind, checksum) : checksum);
  const bool matches =
      stated.kind == kind && (stated.text == ChecksumText(whole) || stated.text == Base64(whole.checksum()));
  if ((!stated.text.empty() && !matches) ||
      (planned && !type.empty() && type != ChecksumType(whole.composite())))
    return Refuse(kBadDigest, "the parts do not match the object's checksum");
  CAIRN_ASSIGN_OR_RETURN(const uint64_t stated_size, NumberIn(request.headers, "x-amz-mp-object-size", size));
  if (stated_size != size)
    return Refuse(kInvalidRequest, fmt::format("the parts have {} bytes, not {}", size, stated_size));
  return whole;
}

Result<Upload> CompleteOnce(const Call& call, pugi::xml_node list, const Heartbeat& heartbeat) {
  CAIRN_ASSIGN_OR_RETURN(const Conditions conditions, ConditionsInRequest(call.request()));
  CAIRN_ASSIGN_OR_RETURN(Upload upload, UploadOf(call));
  CAIRN_ASSIGN_OR_RETURN(const auto stored, UploadsOf(call).ListParts(upload));
  CAIRN_ASSIGN_OR_RETURN(const std::vector<Entry> parts, ChooseParts(list, stored));
  CAIRN_ASSIGN_OR_RETURN(*upload.record.mutable_result(), TagOfParts(call.request(), upload.record, parts));
  const Status completed = UploadsOf(call).Complete(upload, parts, conditions, heartbeat);
  if (completed.ok()) return upload;
  return completed;
}

// The answer to an earlier request with the same parts may have been lost.
std::optional<Upload> CompletedBefore(const Call& call, pugi::xml_node list) {
  Result<Upload> upload =
      UploadsOf(call).FindCompleted(call.name().key, call.request().Parameter("uploadId"));
  if (!upload.ok()) return std::nullopt;
  std::string md5s;
  for (const pugi::xml_node listed : list.children("Part")) {
    const std::string etag = ListedEtag(listed);
    for (size_t at = 0; at < etag.size(); at += 2)
      md5s += static_cast<char>(ParseNumber(etag.substr(at, 2), 16).value_or(0));
  }
  return DigestOf(proto::CHECKSUM_MD5, md5s) == upload->record.result().md5()
             ? std::optional(*std::move(upload))
             : std::nullopt;
}

Result<ByteRange> CopiedRange(const Request& request, uint64_t size) {
  if (!request.headers.contains("x-amz-copy-source-range")) return ByteRange{0, size};
  const std::string_view text = request.Header("x-amz-copy-source-range");
  const auto range = ParseRange(text, UINT64_MAX);
  if (!range || text.starts_with("bytes=-") || text.ends_with('-'))
    return Refuse(kInvalidArgument, "x-amz-copy-source-range must be bytes=FIRST-LAST");
  if (range->length == 0 || range->offset + range->length > size)
    return Refuse(kInvalidRange, fmt::format("the source has only {} bytes", size));
  return *range;
}

}  // namespace

Status CreateMultipartUpload(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(Fields attributes, AttributesInRequest(call.request()));
  CAIRN_RETURN_IF_ERROR(AddCannedAcl(call, &attributes));
  CAIRN_RETURN_IF_ERROR(CheckMayTag(call, attributes));
  CAIRN_ASSIGN_OR_RETURN(const ChecksumKind kind,
                         ParseChecksumName(call.request().Header("x-amz-checksum-algorithm")));
  const std::string_view type = call.request().Header("x-amz-checksum-type");
  proto::UploadRecord record;
  record.set_checksum_kind(kind);
  record.set_composite(kind != proto::CHECKSUM_CRC64NVME && !(IsCrc(kind) && type == "FULL_OBJECT"));
  if (!type.empty() && (kind == proto::CHECKSUM_NONE || type != ChecksumType(record.composite())))
    return Refuse(kInvalidRequest, "x-amz-checksum-type does not fit x-amz-checksum-algorithm");
  CAIRN_ASSIGN_OR_RETURN(const std::string id,
                         UploadsOf(call).Create({.name = call.name(), .attributes = attributes}, record));
  if (kind != proto::CHECKSUM_NONE) {
    call.exchange().headers()["x-amz-checksum-algorithm"] = ChecksumName(kind);
    call.exchange().headers()["x-amz-checksum-type"] = ChecksumType(record.composite());
  }
  XmlWriter xml("InitiateMultipartUploadResult");
  return call.Answer(xml.Add("Bucket", call.name().bucket).Add("Key", call.name().key).Add("UploadId", id));
}

Status UploadPart(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t number, ParsePartNumber(call.request().Parameter("partNumber")));
  CAIRN_ASSIGN_OR_RETURN(const Upload upload, UploadOf(call));
  CAIRN_ASSIGN_OR_RETURN(Payload payload, call.OpenContent(upload.record.checksum_kind()));
  CAIRN_ASSIGN_OR_RETURN(const auto content,
                         UploadsOf(call).StagePart(upload, number, payload.length().value_or(0)));
  CAIRN_RETURN_IF_ERROR(call.Receive(payload, content.get()));
  CAIRN_RETURN_IF_ERROR(UploadsOf(call).PublishPart(upload, number, content.get()));
  call.exchange().headers()["ETag"] = EtagOf(content->tag());
  AddChecksum(content->tag(), &call.exchange().headers());
  return call.exchange().Answer(200);
}

Status UploadPartCopy(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t number, ParsePartNumber(call.request().Parameter("partNumber")));
  CAIRN_ASSIGN_OR_RETURN(const Upload upload, UploadOf(call));
  CAIRN_ASSIGN_OR_RETURN(const auto source, OpenCopySource(call));
  CAIRN_ASSIGN_OR_RETURN(const Permissions permissions, PermissionsOf(call.volume(), source->entry().attr()));
  CAIRN_ASSIGN_OR_RETURN(const ByteRange range, CopiedRange(call.request(), SizeOf(source->entry())));
  if (range.length > kMaxPutBytes) return Refuse(kEntityTooLarge, "a part has at most 5 GiB");
  CAIRN_ASSIGN_OR_RETURN(const auto content, UploadsOf(call).StagePart(upload, number, range.length));
  CAIRN_RETURN_IF_ERROR(CopyWithDigests(*source, range, upload.record.checksum_kind(), call, content.get()));
  CAIRN_RETURN_IF_ERROR(UploadsOf(call).PublishPart(upload, number, content.get(), permissions));
  XmlWriter xml("CopyPartResult");
  xml.Add("ETag", EtagOf(content->tag())).Add("LastModified", IsoDate(time(nullptr)));
  AddChecksum(content->tag(), &xml);
  return call.Answer(xml);
}

Status ListParts(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t page_size, PageSizeIn(call.request().query, "max-parts"));
  CAIRN_ASSIGN_OR_RETURN(const uint64_t marker, NumberIn(call.request().query, "part-number-marker", 0));
  CAIRN_ASSIGN_OR_RETURN(const Upload upload, UploadOf(call));
  CAIRN_ASSIGN_OR_RETURN(auto parts, UploadsOf(call).ListParts(upload, marker, page_size + 1));
  const bool truncated = parts.size() > page_size;
  if (truncated) parts.erase(std::prev(parts.end()));
  XmlWriter xml("ListPartsResult");
  xml.Add("Bucket", call.name().bucket).Add("Key", call.name().key).Add("UploadId", upload.id);
  for (const char* role : {"Initiator", "Owner"}) AddOwner(role, upload.directory.attr().uid(), &xml);
  xml.Add("PartNumberMarker", marker).Add("NextPartNumberMarker", parts.empty() ? 0 : parts.rbegin()->first);
  xml.Add("StorageClass", "STANDARD")
      .Add("MaxParts", page_size)
      .AddFlag("IsTruncated", truncated && !parts.empty());
  for (const auto& [number, part] : parts) {
    xml.Open("Part").Add("PartNumber", number).Add("LastModified", IsoDate(part.attr().mtime().seconds()));
    AddChecksum(TagOf(part), &xml);
    xml.Add("ETag", EtagOf(TagOf(part))).Add("Size", SizeOf(part)).Close();
  }
  return call.Answer(xml);
}

Status CompleteMultipartUpload(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const pugi::xml_node list, call.ReadXml("CompleteMultipartUpload"));
  if (list.child("Part").empty()) return Refuse(kMalformedXML, "the request lists no part");
  const Heartbeat heartbeat = call.KeepAlive();
  Result<Upload> upload = UntilSettled([&] { return CompleteOnce(call, list, heartbeat); });
  if (!upload.ok()) {
    const auto before =
        ErrorOf(upload.status()).http_status < 500 ? CompletedBefore(call, list) : std::nullopt;
    if (!before) return upload.status();
    CAIRN_RETURN_IF_ERROR(call.volume().client().FsyncInode(InodeId(before->directory.attr().inode())));
    upload = *before;
  }
  XmlWriter xml("CompleteMultipartUploadResult");
  xml.Add("Location", call.admission().url)
      .Add("Bucket", call.name().bucket)
      .Add("Key", call.name().key)
      .Add("ETag", EtagOf(upload->record.result()));
  AddChecksum(upload->record.result(), &xml);
  Status answered = call.Answer(xml);
  (void)UploadsOf(call).DeleteParts(*upload);  // or the next sweep does
  return answered;
}

Status AbortMultipartUpload(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const Upload upload, UploadOf(call));
  CAIRN_RETURN_IF_ERROR(UploadsOf(call).Abort(upload));
  return call.exchange().Answer(204);
}

}  // namespace cairn::s3
