// Whether the kernel may have pages of a file that were written through a mapping under a lock, and were not
// written back when the lock changed. The write lease covers them, since others can see the file only after a
// recall. If that lease is lost, they may still be written unless somebody else has changed the file.
//
//   Defer, at lock calls  ->  n = deferrals()  ->  the kernel writes back and drops  ->  OnDropped(n)
//
// Thread-safety: guarded by the file's mu.
#pragma once

#include <algorithm>
#include <cstdint>

#include "client/cache/lease_cache.h"

namespace cairn::client {

class DeferredPages {
 public:
  // False: `view` has no write lease that could cover them.
  bool Defer(const NodeView& view, ServiceRules rules) {
    if (view.lease.kind != LeaseKind::kWrite || view.valid_ns <= 0) return false;
    if (pending() && view.lease.tenure != tenure_) return false;
    if (rules.Hold(ServiceRule::kMappedBeforeAnswer)) ++deferrals_;
    rules_ = rules;
    tenure_ = view.lease.tenure;
    mtime_ = view.attr.mtime;
    ctime_ = view.attr.ctime;
    return true;
  }
  bool pending() const { return dropped_ != deferrals_; }
  uint64_t deferrals() const { return deferrals_; }
  void OnDropped(uint64_t deferrals) { dropped_ = std::max(dropped_, deferrals); }

  // Before a page is written back under the lease in `view`. False: it would overwrite later changes.
  bool AdmitWriteBack(const NodeView& view) {
    if (!pending() || view.lease.tenure == tenure_ || !rules_.Hold(ServiceRule::kOutdatedPagesAreLost))
      return true;
    if (view.attr.mtime != mtime_ || view.attr.ctime != ctime_) return false;
    tenure_ = view.lease.tenure;
    return true;
  }

 private:
  ServiceRules rules_;
  uint64_t deferrals_ = 0;
  uint64_t dropped_ = 0;
  // At the last deferral.
  uint64_t tenure_ = 0;
  TimeSpec mtime_;
  TimeSpec ctime_;
};

}  // namespace cairn::client
