// Whole objects, from a request or from another object.

#include "common/object_names.h"
#include "s3/api/metadata.h"
#include "s3/api/operations.h"
#include "s3/store/uploads.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr std::string_view kVersion = "?versionId=";

Action ActionOnSource(const Request& request, std::string_view name) {
  return {.name = name,
          .of_version = request.Header("x-amz-copy-source").find(kVersion) != std::string_view::npos};
}

Result<ObjectName> CopySourceOf(const Request& request) {
  std::string_view source = request.Header("x-amz-copy-source");
  if (const size_t at = source.find(kVersion); at != std::string_view::npos) {
    if (source.substr(at + kVersion.size()) != "null")
      return Refuse(kNoSuchVersion, "objects have no version but null");
    source = source.substr(0, at);
  }
  const std::string path = UriDecode(source).value_or("");
  ObjectName name = SplitObjectName(path.substr(path.starts_with('/') ? 1 : 0));
  if (name.key.empty())
    return Refuse(kInvalidArgument, "x-amz-copy-source must be BUCKET/KEY, encoded as in a URL");
  return name;
}

Result<bool> Replaces(const Request& request, const std::string& directive) {
  const std::string_view value = request.Header(directive);
  if (!value.empty() && value != "COPY" && value != "REPLACE")
    return Refuse(kInvalidArgument, directive + " is COPY or REPLACE");
  return value == "REPLACE";
}

Result<Target> TargetOfCopy(const Call& call, const Entry& source) {
  CAIRN_ASSIGN_OR_RETURN(Target target, TargetOf(call));
  CAIRN_ASSIGN_OR_RETURN(const bool new_metadata, Replaces(call.request(), "x-amz-metadata-directive"));
  CAIRN_ASSIGN_OR_RETURN(const bool new_tags, Replaces(call.request(), "x-amz-tagging-directive"));
  CAIRN_ASSIGN_OR_RETURN(const ObjectName from, CopySourceOf(call.request()));
  if (from == target.name && !new_metadata && !new_tags &&
      !call.request().headers.contains("x-amz-checksum-algorithm"))
    return Refuse(kInvalidRequest, "a copy of an object onto itself must replace its metadata");
  const auto copied = [&](const auto& field) {
    return field.first == kPartsAttribute ||
           (field.first == kTagsAttribute ? !new_tags : !new_metadata && IsStoredHeader(field.first));
  };
  CAIRN_ASSIGN_OR_RETURN(Permissions permissions, PermissionsOf(call.volume(), source.attr()));
  target.sources.insert(std::move(permissions));
  std::erase_if(target.attributes, copied);
  for (const auto& field : AttributesOf(source)) {
    if (copied(field)) target.attributes.insert(field);
  }
  if (!new_tags && target.attributes.contains(kTagsAttribute))
    CAIRN_RETURN_IF_ERROR(
        call.requester().CheckNotDenied(ActionOnSource(call.request(), "GetObjectTagging"), from));
  CAIRN_RETURN_IF_ERROR(CheckMayTag(call, target.attributes));
  return target;
}

}  // namespace

Result<Target> TargetOf(const Call& call) {
  Target target{.name = call.name()};
  CAIRN_ASSIGN_OR_RETURN(target.conditions, ConditionsInRequest(call.request()));
  CAIRN_ASSIGN_OR_RETURN(target.attributes, AttributesInRequest(call.request()));
  CAIRN_RETURN_IF_ERROR(AddCannedAcl(call, &target.attributes));
  return target;
}

Status PutObject(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const Target target, TargetOf(call));
  CAIRN_RETURN_IF_ERROR(CheckMayTag(call, target.attributes));
  CAIRN_ASSIGN_OR_RETURN(Payload payload, call.OpenContent());
  CAIRN_ASSIGN_OR_RETURN(const auto content,
                         StageObject(call.volume(), target, payload.length().value_or(0)));
  CAIRN_RETURN_IF_ERROR(call.Receive(payload, content.get()));
  CAIRN_RETURN_IF_ERROR(PublishObject(call.volume(), target, content.get()));
  call.exchange().headers()["ETag"] = EtagOf(content->tag());
  AddChecksum(content->tag(), &call.exchange().headers());
  CAIRN_ASSIGN_OR_RETURN(const Fields tags, ParseQuery(ValueOf(target.attributes, kTagsAttribute)));
  AddExpiration(call, {call.name().key, content->size(), time(nullptr), tags}, &call.exchange().headers());
  return call.exchange().Answer(200);
}

Result<std::unique_ptr<ObjectReader>> OpenCopySource(const Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const ObjectName name, CopySourceOf(call.request()));
  CAIRN_RETURN_IF_ERROR(CheckBucketOwner(call, name.bucket, "x-amz-source-expected-bucket-owner"));
  std::unique_ptr<ObjectReader> source;
  const auto open = [&](const Volume& volume) -> Status {
    CAIRN_ASSIGN_OR_RETURN(source, OpenObject(volume, name));
    return Status::Ok();
  };
  CAIRN_RETURN_IF_ERROR(call.requester().Act(ActionOnSource(call.request(), "GetObject"), name, open));
  CAIRN_ASSIGN_OR_RETURN(const bool modified,
                         CheckReadConditions(call.request(), "x-amz-copy-source-", source->entry()));
  if (!modified) return Refuse(kPreconditionFailed, "the source was not modified");
  return source;
}

Status CopyWithDigests(const ObjectReader& source, ByteRange range, ChecksumKind kind, Call& call,
                       StagedObject* content) {
  const Heartbeat heartbeat = call.KeepAlive();
  Digest md5(proto::CHECKSUM_MD5);
  Digest checksum(kind);
  const auto take = [&](std::string_view piece) {
    md5.Add(piece);
    checksum.Add(piece);
    CAIRN_RETURN_IF_ERROR(content->Append(piece));
    return heartbeat();
  };
  CAIRN_RETURN_IF_ERROR(source.Stream(range, call.buffer(), take));
  proto::ContentTag tag;
  tag.set_md5(md5.Finish());
  tag.set_checksum_kind(kind);
  tag.set_checksum(checksum.Finish());
  return content->Finish(tag);
}

Status CopyObject(Call& call) {
  if (call.request().headers.contains("x-amz-copy-source-range"))
    return Refuse(kInvalidArgument, "only a part can be copied from a range");
  CAIRN_ASSIGN_OR_RETURN(const auto source, OpenCopySource(call));
  CAIRN_ASSIGN_OR_RETURN(const Entry original, WithCheckedEncoding(*source, call.buffer()));
  CAIRN_ASSIGN_OR_RETURN(Target target, TargetOfCopy(call, original));
  CAIRN_ASSIGN_OR_RETURN(const ChecksumKind kind,
                         ParseChecksumName(call.request().Header("x-amz-checksum-algorithm")));
  const uint64_t size = SizeOf(source->entry());
  const proto::ContentTag tag = TagOf(source->entry());
  const bool keeps_tag = kind == proto::CHECKSUM_NONE || kind == tag.checksum_kind();
  if (!keeps_tag || source->entry().content_tag().empty()) target.attributes.erase(kPartsAttribute);
  CAIRN_ASSIGN_OR_RETURN(const auto content, StageObject(call.volume(), target, size,
                                                         StagingLike(call.volume(), source->entry())));
  if (keeps_tag) {
    CAIRN_RETURN_IF_ERROR(content->CloneOrCopy(*source, call.KeepAlive()));
    CAIRN_RETURN_IF_ERROR(content->Finish(tag));
  } else {
    CAIRN_RETURN_IF_ERROR(CopyWithDigests(*source, {0, size}, kind, call, content.get()));
  }
  CAIRN_RETURN_IF_ERROR(PublishObject(call.volume(), target, content.get()));
  XmlWriter xml("CopyObjectResult");
  xml.Add("ETag", EtagOf(content->tag())).Add("LastModified", IsoDate(time(nullptr)));
  AddChecksum(content->tag(), &xml);
  return call.Answer(xml);
}

}  // namespace cairn::s3
