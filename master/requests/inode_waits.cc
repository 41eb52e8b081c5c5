#include "master/requests/inode_waits.h"

#include <algorithm>
#include <string>
#include <vector>

#include "master/chunks/reconfigurations.h"
#include "master/chunks/recover_op.h"
#include "master/log/commit_pipeline.h"
#include "master/repair/power_cut_watch.h"
#include "master/requests/delete_ahead.h"
#include "master/requests/refusal_log.h"
#include "master/runtime/conversions.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/session_registry.h"
#include "master/state/chunk_queries.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr int64_t kUndecidedNanos = 20 * kNanosPerMilli;

bool WriterVanished(const MetaReader& meta, InodeId inode) {
  const auto lease = WriteLeaseOf(meta, inode);
  return lease && lease->vanished;
}

}  // namespace

bool InodeWaits::Available(InodeId inode, Status* failure) {
  if (deps_.delete_ahead.GiveWay(inode)) {
    deps_.scheduler.Wake(operation_.id);  // from the start: the epoch that it has is below that of the abort
    return false;
  }
  const bool blocked =
      deps_.scheduler.inodes().LockedByOther(inode, operation_.id) || WriterVanished(deps_.meta, inode);
  return !AwaitsCut(inode) && Unblocked(inode, blocked, failure);
}

bool InodeWaits::Recovered(InodeId inode, Status* failure) {
  return !AwaitsCut(inode) && Unblocked(inode, WriterVanished(deps_.meta, inode), failure);
}

bool InodeWaits::AwaitsCut(InodeId inode) {
  if (!deps_.recoveries.Cutting(inode)) return false;
  limit_.Restart();
  blocked_since_ns_ = 0;
  deps_.scheduler.inodes().Wait(inode, operation_.id);
  return true;
}

bool InodeWaits::Unblocked(InodeId inode, bool blocked, Status* failure) {
  if (!blocked) {
    if (blocked_by_ == inode) blocked_since_ns_ = 0;  // what it waits for next has a time of its own
    return true;
  }
  if (deps_.scheduler.inodes().LastProgressNanos(inode) > blocked_since_ns_) {
    limit_.Restart();
    blocked_since_ns_ = 0;
  }
  if (blocked_since_ns_ == 0) {
    blocked_by_ = inode;
    blocked_since_ns_ = deps_.time.now();
    deps_.scheduler.WakeAt(limit_.Deadline(blocked_since_ns_), operation_.id);
  }
  if (deps_.time.now() >= limit_.Deadline(blocked_since_ns_)) {
    std::string reason = "inode " + ToString(inode) + " is busy";
    if (const RecoverOp* recovery = deps_.recoveries.Running(inode)) reason = recovery->WaitReason();
    *failure =
        Status(StatusCode::kNoQuorum, "gave up after " + FormatSeconds(limit_.limit_ns()) + ": " + reason);
    deps_.refusals.RememberRefusal(inode, *failure);
    return false;
  }
  deps_.scheduler.inodes().Wait(inode, operation_.id);
  return false;
}

bool InodeWaits::AwaitsActivation(InodeId inode) {
  const auto& activations = deps_.reconfigurations.activations();
  const auto it = activations.find(inode);
  if (it == activations.end() || !deps_.options.rules.Hold(ServiceRule::kActivationDurable)) return false;
  deps_.pipeline.WhenDurable(it->second, deps_.scheduler.Waker(operation_.id));
  return true;
}

// Half the limit, since the request may have to wait for chunkservers afterwards.
bool InodeWaits::WaitAWhile() {
  const int64_t now_ns = deps_.time.now();
  const bool grace = deps_.sessions.InGrace(now_ns);
  if (rollback_since_ns_ == 0 || grace) rollback_since_ns_ = now_ns;
  const int64_t waited_ns = now_ns - rollback_since_ns_;
  if (waited_ns >= limit_.limit_ns() / 2) return false;
  const int64_t pause_ns = grace ? kUndecidedNanos : std::clamp(waited_ns, kNanosPerMilli, kUndecidedNanos);
  deps_.scheduler.WakeAt(now_ns + pause_ns, operation_.id);
  return true;
}

bool InodeWaits::AwaitsRollback(InodeId inode, uint64_t first, uint32_t count) {
  return deps_.power_cuts.InDoubt(inode, first, std::min(count, kMaxAnnounce)) && WaitAWhile();
}

bool InodeWaits::AwaitsEnd(InodeId inode, uint64_t index) {
  return deps_.power_cuts.EndIsAway(inode, index) && WaitAWhile();
}

bool InodeWaits::AnyDoubt() const { return !deps_.forgotten.None() || !deps_.power_cuts.idle(); }

bool InodeWaits::RecordSettled(InodeId inode, uint64_t first, uint32_t count, Status* failure) {
  if (AwaitsCut(inode) || AwaitsActivation(inode) || AwaitsRollback(inode, first, count)) return false;
  if (deps_.forgotten.None()) return true;
  std::vector<ChunkId> chunks;
  for (const ChunkAt& at : ChunksInRange(deps_.meta, inode, first, std::min(count, kMaxAnnounce)))
    chunks.push_back(at.chunk);
  return Decided(inode, deps_.forgotten.About(chunks), failure);
}

bool InodeWaits::Decided(InodeId inode, const std::optional<ForgottenWrites::Doubt>& doubt, Status* failure) {
  // The writer may continue with a layout that it asked for in order to read.
  if (deps_.reconfigurations.activations().contains(inode) && WriteLeaseOf(deps_.meta, inode) &&
      AwaitsActivation(inode))
    return false;
  if (!doubt) return !AwaitsRollback(inode);
  if (doubt->log_index != 0) {
    deps_.pipeline.WhenDurable(doubt->log_index, deps_.scheduler.Waker(operation_.id));
    return false;
  }
  if (undecided_since_ns_ == 0 || deps_.sessions.InGrace(deps_.time.now()))
    undecided_since_ns_ = deps_.time.now();
  // The write timeout counts from when the doubt arose, so later requests fail at once.
  const int64_t waited_ns = deps_.time.now() - std::min(doubt->since_ns, undecided_since_ns_);
  const int64_t timeout_ns = deps_.options.write_timeout_ms * kNanosPerMilli;
  if (deps_.time.now() - doubt->since_ns < timeout_ns &&
      (deps_.sessions.InGrace(deps_.time.now()) || deps_.time.now() < limit_.Deadline(undecided_since_ns_))) {
    deps_.scheduler.WakeAt(deps_.time.now() + kUndecidedNanos, operation_.id);
    return false;
  }
  *failure =
      Status(StatusCode::kNoQuorum, "gave up after " + FormatSeconds(waited_ns) + ": " + doubt->reason);
  deps_.refusals.RememberRefusal(inode, *failure);
  return false;
}

}  // namespace cairn::master
