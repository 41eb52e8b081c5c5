#include "s3/api/requester.h"

#include "common/object_names.h"
#include "s3/store/objects.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"

namespace cairn::s3 {

Status NotPublic() {
  return Refuse(kAccessDenied,
                "the request is not signed, and this is not public: get a key with `cairn s3 key create`");
}

Status Requester::CheckPublicVolume() const {
  if (public_volume_) return Status::Ok();
  return Refuse(kNotImplemented,
                "public ACLs and bucket policies are off for this volume: an administrator can run `cairn s3 "
                "public allow`");
}

Result<std::shared_ptr<const BucketSettings>> Requester::SettingsOf(const std::string& bucket) const {
  if (!volume_.has_settings()) return std::make_shared<const BucketSettings>();
  auto settings = settings_.Get(volume_, bucket);
  if (Is(settings.status(), kNoSuchBucket) || Is(settings.status(), kAccessDenied))
    return std::make_shared<const BucketSettings>();
  return settings;
}

Verdict Requester::VerdictOf(const BucketPolicy& policy, std::string_view action,
                             const ObjectName& name) const {
  // A longer key cannot exist, and would only take time.
  return Judge(policy, anonymous_ ? std::nullopt : std::optional(volume_.caller().uid), action,
               name.key.empty() ? name.bucket : name.bucket + "/" + name.key.substr(0, kMaxObjectKeyBytes));
}

Result<std::optional<Volume>> Requester::GrantOf(std::string_view action, const ObjectName& name) const {
  if (!public_volume_ || !Among(kReadingActions, action)) return std::optional<Volume>();
  CAIRN_ASSIGN_OR_RETURN(const auto settings, SettingsOf(name.bucket));
  if (!settings->directory.has_attr() || !settings->policy.ok()) return std::optional<Volume>();
  const Verdict listing = VerdictOf(*settings->policy, "ListBucket", {name.bucket, ""});
  PublicView view{.bucket = InodeId(settings->directory.attr().inode()), .anonymous = anonymous_};
  view.may_list =
      listing == Verdict::kAllowed ||
      (listing == Verdict::kSilent && IsMarkedReadable(settings->directory, name.bucket, anonymous_));
  view.needs_mark = VerdictOf(*settings->policy, action, name) != Verdict::kAllowed &&
                    (!name.key.empty() || !view.may_list);
  if (view.needs_mark && action != "GetObject") return std::optional<Volume>();
  return std::optional(volume_.AsOwnerOf(settings->directory).Through(view));
}

Status Requester::CheckNotDenied(Action action, const ObjectName& name) const {
  CAIRN_ASSIGN_OR_RETURN(const auto settings, SettingsOf(name.bucket));
  if (anonymous_ && !settings->directory.has_attr())
    return name.bucket.empty() ? NotPublic() : NoSuchBucket(name.bucket);
  // A policy must never lock its owner out. The master lets nobody else change it.
  if (!anonymous_ && action.name.ends_with("BucketPolicy")) {
    const uint32_t uid = volume_.caller().uid;
    if (action.name != "GetBucketPolicy" || !settings->policy.ok() || uid == 0 ||
        uid == settings->directory.attr().uid())
      return Status::Ok();
  }
  if (!settings->policy.ok())
    return Refuse(kAccessDenied,
                  "the bucket's policy is not valid or not readable: its owner must replace or delete it");
  for (const std::string_view each : DenyingActions(action)) {
    if (VerdictOf(*settings->policy, each, name) == Verdict::kDenied)
      return anonymous_ ? NotPublic()
                        : Refuse(kAccessDenied, "the bucket's policy denies s3:" + std::string(each));
  }
  return Status::Ok();
}

// Holds no settings during `work`: each slow transfer would keep a copy that the cache has dropped.
Status Requester::Act(Action action, const ObjectName& name,
                      const std::function<Status(const Volume&)>& work) const {
  CAIRN_RETURN_IF_ERROR(CheckNotDenied(action, name));
  Status own = anonymous_ ? NotPublic() : work(volume_);
  // As in S3, a read tells that a key is missing only to those who may list.
  if (Is(own, kNoSuchKey) && GrantingAction(action) == "GetObject")
    CAIRN_RETURN_IF_ERROR(CheckNotDenied({"ListBucket"}, {name.bucket, ""}));
  if (!Is(own, kAccessDenied)) return own;
  CAIRN_ASSIGN_OR_RETURN(const auto shown, GrantOf(GrantingAction(action), name));
  if (!shown) return own;
  CAIRN_RETURN_IF_ERROR(CheckNotDenied(action, name));  // the grant may be a newer policy's
  const Status granted = work(*shown);
  return Is(granted, kAccessDenied) && !name.key.empty() ? own : granted;
}

}  // namespace cairn::s3
