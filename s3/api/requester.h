// Who asks, and what the policies and ACLs of buckets add to or take from their file permissions.
//
// Thread-safety: any thread.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "s3/store/bucket_settings.h"
#include "s3/store/names.h"

namespace cairn::s3 {

class Requester {
 public:
  // `key` has no secret if the request is anonymous. `volume` is then seen as its owner.
  Requester(Volume volume, const proto::AccessKey& key, SettingsCache* settings)
      : volume_(std::move(volume)),
        anonymous_(key.secret().empty()),
        public_volume_(key.public_volume()),
        settings_(*settings) {}

  bool anonymous() const { return anonymous_; }
  // NotImplemented unless an administrator has allowed public reading.
  Status CheckPublicVolume() const;
  // Empty ones if there is no such bucket for this user.
  Result<std::shared_ptr<const BucketSettings>> SettingsOf(const std::string& bucket) const;
  void SettingsChanged(const std::string& bucket) const { settings_.Forget(volume_, bucket); }

  // For what a request does besides its own action.
  Status CheckNotDenied(Action action, const ObjectName& name) const;
  // Runs `work` with the user's own rights, and if they do not suffice, with what was granted.
  Status Act(Action action, const ObjectName& name, const std::function<Status(const Volume&)>& work) const;

 private:
  Verdict VerdictOf(const BucketPolicy& policy, std::string_view action, const ObjectName& name) const;
  // The volume as a grant shows it, if there is one.
  Result<std::optional<Volume>> GrantOf(std::string_view action, const ObjectName& name) const;

  const Volume volume_;
  const bool anonymous_;
  const bool public_volume_;
  SettingsCache& settings_;
};

Status NotPublic();

}  // namespace cairn::s3
