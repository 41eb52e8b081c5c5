// What the master said about this session's identity, so that local permission checks agree with its own.
// Nothing relies on them for security.
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <cstdint>

#include "client/permission.h"
#include "common/features.h"
#include "common/mutex.h"
#include "proto/cairn/session.pb.h"

namespace cairn::client {

class SessionRights {
 public:
  void Learn(const proto::HelloReply& reply) {
    MutexLock lock(mu_);
    user_.uid = reply.pinned().uid();
    user_.gid = reply.pinned().gid();
    user_.groups.assign(reply.pinned().groups().begin(), reply.pinned().groups().end());
    pinned_ = reply.has_pinned();
    administrator_ = reply.administrator();
    partly_read_only_ = reply.partly_read_only();
    lacks_volumes_ = reply.lacks_volumes();
    squash_root_ = reply.squash_root();
    takes_capabilities_ = Features::SharedWith(reply.features()).Has(Feature::kCapabilities);
  }

  Verdict Check(const Attributes& attr, const Caller& caller, uint32_t mask) const {
    if ((partly_read_only_ || attr.read_only) && (mask & kMayWrite) != 0) return Verdict::kAskMaster;
    if (pinned_) {
      MutexLock lock(mu_);
      return CheckPermission(attr, user_, mask);
    }
    const Verdict verdict = CheckPermission(attr, caller, mask, squash_root_, takes_capabilities_);
    return verdict == Verdict::kDenied && administrator_ ? Verdict::kAskMaster : verdict;
  }

  // Whether the master takes the caller for another user.
  bool Replaces(const Caller& caller) const {
    if (!pinned_) return caller.uid == 0 && squash_root_;
    MutexLock lock(mu_);
    return caller.uid != user_.uid;
  }

  // Whether the master takes the caller as given, and all that the session sees may be written.
  bool TakesAsIs(const Caller& caller) const {
    return !pinned_ && !partly_read_only_ && !(caller.uid == 0 && squash_root_) &&
           !(squash_root_ && caller.capabilities.value_or(0) != 0);
  }
  bool lacks_volumes() const { return lacks_volumes_; }

 private:
  std::atomic<bool> lacks_volumes_{false};
  std::atomic<bool> pinned_{false};
  std::atomic<bool> administrator_{false};
  std::atomic<bool> partly_read_only_{false};
  std::atomic<bool> squash_root_{false};
  std::atomic<bool> takes_capabilities_{false};
  mutable Mutex mu_;
  Caller user_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::client
