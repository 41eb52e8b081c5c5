#include "master/gc/trash_keeper.h"

#include <algorithm>

#include "master/gc/reclaim_op.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/runtime/round_clock.h"
#include "master/state/queries.h"
#include "master/state/snapshots/snapshot_quota.h"
#include "master/state/trash_clock.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr int64_t kTrashPeriodNanos = kNanosPerSecond;
constexpr int64_t kTrashClockSeconds = 30;  // between two records of the wall clock
constexpr size_t kTrashSweepPage = 512;
constexpr size_t kPurgePage = 512;
constexpr size_t kMaxReclaims = 1024;  // deletes under way
constexpr size_t kMaxPaused = 8192;    // that lack their quorum: they must not keep the others from being deleted

}  // namespace

void TrashKeeper::Start() {
  const auto seen = TrashClockSeen(deps_.meta);
  if (!seen) return;
  if (TrashUseOf(deps_.meta).inodes == 0) return deps_.pipeline.Write([&](MetaTxn* txn) { DropTrashClock(txn); });  // an older release emptied it
  const int64_t gap_seconds = deps_.time.wall() / kNanosPerSecond - *seen;
  if (gap_seconds >= 0 && gap_seconds <= 2 * kTrashClockSeconds) return;
  OnClockJump(gap_seconds);
  deps_.events.Add(Severity::kWarning, "trash.expiry-moved",
                   "the clock has moved by " + std::to_string(gap_seconds) +
                       " s since the master last ran; files in the trash keep the time that they had left then");
}

void TrashKeeper::OnClockJump(int64_t jump_seconds) {
  if (TrashUseOf(deps_.meta).inodes > 0) deps_.pipeline.Write([&](MetaTxn* txn) { RecordTrashClock(txn, deps_.time.wall() / kNanosPerSecond, jump_seconds); });
}

void TrashKeeper::Tick() {
  if (TrashUseOf(deps_.meta).inodes == 0) return;
  bool swept = false;
  deps_.pipeline.Write([&](MetaTxn* txn) { swept = SweepTrashClock(txn, kTrashSweepPage); });
  if (deps_.time.now() < next_ns_) return;
  next_ns_ = deps_.time.now() + kTrashPeriodNanos;
  if (deps_.time.now() >= next_clock_ns_) {
    next_clock_ns_ = deps_.time.now() + kTrashClockSeconds * kNanosPerSecond;
    deps_.pipeline.Write([&](MetaTxn* txn) { RecordTrashClock(txn, deps_.time.wall() / kNanosPerSecond, 0); });
  }
  if (swept) PurgeExpired();
  PurgeBeyondQuotas();
}

void TrashKeeper::PurgeExpired() {
  if (deps_.reclaims.size() - deps_.reclaims.paused() < kMaxReclaims && deps_.reclaims.paused() < kMaxPaused) {
    proto::LogCommand command;
    for (InodeId inode : ExpiredTrash(deps_.meta, deps_.time.wall() / kNanosPerSecond, kPurgePage)) {
      command.mutable_trash_purge()->add_inodes(inode.value());
    }
    if (command.trash_purge().inodes_size() == 0 || !deps_.pipeline.Apply(command).ok()) return;
    if (std::cmp_equal(command.trash_purge().inodes_size(), kPurgePage)) next_ns_ = 0;  // more at the next tick
  }
}

void TrashKeeper::PurgeBeyondQuotas() {
  for (const uint64_t volume : VolumesWithTrash(deps_.meta)) {
    if (deps_.reclaims.size() - deps_.reclaims.paused() >= kMaxReclaims || deps_.reclaims.paused() >= kMaxPaused) return;
    proto::LogCommand command;
    for (const InodeId inode : TrashBeyondQuota(deps_.meta, volume, kMaxReclaims)) command.mutable_trash_purge()->add_inodes(inode.value());
    if (!command.has_trash_purge() || !deps_.pipeline.Apply(command).ok()) continue;
    next_ns_ = 0;  // it has to keep up with whoever deletes
    deps_.events.Add(Severity::kWarning, "trash.purged-early",
                     std::to_string(command.trash_purge().inodes_size()) + " of the oldest files in the trash of " + PathOf(deps_.meta, InodeId(volume)) +
                         " are deleted before their time: it is at its limit, which `cairn volume set --snapshot-quota` raises");
  }
}

}  // namespace cairn::master
