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

std::optional<PublicView> Requester::GrantOf(const BucketSettings& settings, std::string_view action,
                                             const ObjectName& name) const {
  if (!public_volume_ || !settings.directory.has_attr() || !Among(kReadingActions, action))
    return std::nullopt;
  const Verdict listing = VerdictOf(*settings.policy, "ListBucket", {name.bucket, ""});
  PublicView view{.bucket = InodeId(settings.directory.attr().inode()), .anonymous = anonymous_};
  view.may_list =
      listing == Verdict::kAllowed ||
      (listing == Verdict::kSilent && IsMarkedReadable(settings.directory, name.bucket, anonymous_));
  view.needs_mark =
      VerdictOf(*settings.policy, action, name) != Verdict::kAllowed && (!name.key.empty() || !view.may_list);
  return !view.needs_mark || action == "GetObject" ? std::optional(view) : std::nullopt;
}

Status Requester::Act(std::string_view action, const ObjectName& name,
                      const std::function<Status(const Volume&)>& work) const {
  CAIRN_ASSIGN_OR_RETURN(const auto settings, SettingsOf(name.bucket));
  if (anonymous_ && !settings->directory.has_attr())
    return name.bucket.empty() ? NotPublic() : NoSuchBucket(name.bucket);
  // Only the owner can change a policy, and must never be locked out by it.
  if (!anonymous_ && action.ends_with("BucketPolicy")) return work(volume_);
  if (!settings->policy.ok())
    return Refuse(kAccessDenied, "the bucket's policy is not valid: its owner must replace or delete it");
  if (VerdictOf(*settings->policy, action, name) == Verdict::kDenied)
    return anonymous_ ? NotPublic()
                      : Refuse(kAccessDenied, "the bucket's policy denies s3:" + std::string(action));
  Status own = anonymous_ ? NotPublic() : work(volume_);
  const auto view = Is(own, kAccessDenied) ? GrantOf(*settings, action, name) : std::nullopt;
  if (!view) return own;
  const Status granted = work(volume_.AsOwnerOf(settings->directory).Through(*view));
  return Is(granted, kAccessDenied) && !name.key.empty() ? own : granted;
}

}  // namespace cairn::s3
