// Buckets: the top directories of a volume.

#include <unistd.h>

#include "common/escape.h"
#include "common/input_text.h"
#include "common/object_names.h"
#include "s3/api/metadata.h"
#include "s3/api/operations.h"
#include "s3/store/empty_bucket.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr uint64_t kMaxBucketsInPage = 10'000;

Status AnswerEmptySetting(Call& call, std::string_view root) {
  CAIRN_RETURN_IF_ERROR(FindObject(call.volume(), call.name()).status());
  XmlWriter xml(root);
  return call.Answer(xml);
}

}  // namespace

Status ListBuckets(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(uint64_t left, NumberIn(call.request().query, "max-buckets", kMaxBucketsInPage));
  const auto token = FromBase64(call.request().Parameter("continuation-token"));
  if (!token || left == 0 || left > kMaxBucketsInPage)
    return Refuse(kInvalidArgument, "max-buckets is 1 to 10000, and continuation-token comes from a listing");
  const std::string prefix(call.request().Parameter("prefix"));
  XmlWriter xml("ListAllMyBucketsResult");
  AddOwner("Owner", call.volume().caller().uid, &xml);
  xml.Open("Buckets");
  proto::ListChildren children;
  children.set_from(std::max(prefix, *token).substr(0, kMaxObjectKeyBytes));
  std::string next;
  CAIRN_RETURN_IF_ERROR(call.volume().ForEachChild("", children, [&](const Entry& entry) {
    if (!entry.name().starts_with(prefix)) return false;
    if (!IsDirectory(entry) || !entry.readable() || !MayBeBucket(entry.name()) ||
        EscapeLine(entry.name()) != entry.name())
      return true;
    if (left-- == 0) next = entry.name();
    if (next.empty())
      xml.Open("Bucket")
          .Add("Name", entry.name())
          .Add("CreationDate", IsoDate(entry.attr().btime().seconds()))
          .Close();
    return next.empty();
  }));
  xml.Close();
  if (!next.empty()) xml.Add("ContinuationToken", Base64(next));
  return call.Answer(xml);
}

Status CreateBucket(Call& call) {
  const std::string& bucket = call.name().bucket;
  CAIRN_ASSIGN_OR_RETURN(const pugi::xml_node configuration, call.ReadXml("CreateBucketConfiguration"));
  for (const pugi::xml_node setting : configuration.children()) {
    const std::string_view name = setting.name();
    if (name != "LocationConstraint" && !setting.first_child().empty())
      return Refuse(kNotImplemented, QuoteInput(name) + " of a new bucket is not supported");
  }
  Fields acl;
  CAIRN_RETURN_IF_ERROR(AddCannedAcl(call, &acl));
  // Some clients create their bucket before every upload, so that succeeds for all who may write to it.
  const auto usable = [&] {
    const Result<Entry> present = FindObject(call.volume(), call.name());
    return present.ok() &&
           call.volume().client().Access(call.volume().caller(), InodeId(present->attr().inode()), W_OK).ok();
  };
  Steps steps;
  steps.Add(Steps::Step::MKDIR, bucket).set_mode(0770);
  if (!acl.empty()) steps.ReplaceAttributes(bucket, {}, acl);
  Status made = CheckBucketName(bucket);
  if (made.ok()) made = call.volume().Commit(std::move(steps));
  if (!made.ok() && (made.code() == StatusCode::kMayHaveCommitted || !usable())) {
    if (made.code() == StatusCode::kAlreadyExists || made.code() == StatusCode::kCrossDevice)
      return Refuse(kBucketAlreadyExists, "the name " + QuoteInput(bucket) + " is taken");
    return made.code() == StatusCode::kAccessDenied
               ? Refuse(kAccessDenied, "the key's user may not write to the top directory of its volume")
               : made;
  }
  if (made.ok()) call.requester().SettingsChanged(bucket);
  call.exchange().headers()["Location"] = "/" + UriEncode(bucket);
  return call.exchange().Answer(200);
}

Status HeadBucket(Call& call) {
  CAIRN_RETURN_IF_ERROR(FindObject(call.volume(), call.name()).status());
  call.exchange().headers()["x-amz-bucket-region"] = "us-east-1";
  return call.exchange().Answer(200);
}

Status DeleteBucket(Call& call) {
  const std::string& name = call.name().bucket;
  const Status removed = RemoveEmptyBucket(call.volume(), name);
  call.requester().SettingsChanged(name);
  if (removed.code() == StatusCode::kNotEmpty)
    return Refuse(kBucketNotEmpty,
                  QuoteInput(removed.message()) +
                      " is an object, or has links or special files that only a mount shows");
  if (removed.code() == StatusCode::kNotFound) return NoSuchBucket(name);
  return removed.ok() ? call.exchange().Answer(204) : removed;
}

Status GetBucketLocation(Call& call) { return AnswerEmptySetting(call, "LocationConstraint"); }
Status GetBucketVersioning(Call& call) { return AnswerEmptySetting(call, "VersioningConfiguration"); }

Status CheckBucketOwner(const Call& call, const std::string& bucket, std::string_view header) {
  if (!call.request().headers.contains(header)) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const Entry entry, FindObject(call.volume(), {bucket, ""}));
  if (ParseNumber(call.request().Header(header)) == entry.attr().uid()) return Status::Ok();
  return Refuse(kAccessDenied, "the bucket belongs to uid " + std::to_string(entry.attr().uid()));
}

}  // namespace cairn::s3
