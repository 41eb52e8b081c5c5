#include "master/gc/reclaim_op.h"

#include <algorithm>
#include <utility>

#include "common/log.h"
#include "master/chunks/reconfigurations.h"
#include "master/chunks/recover_op.h"
#include "master/log/commit_pipeline.h"
#include "master/log/id_allocator.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/runtime/timers.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/state/trash.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr int64_t kReclaimRetryNanos = 5 * kNanosPerSecond;
constexpr size_t kOrphanPage = 256;
constexpr int64_t kOrphanPauseNanos = 50 * kNanosPerMilli;

}  // namespace

void Reclaims::Ensure(InodeId inode) {
  if (running_.insert(inode).second) deps_.scheduler.StartOperation(std::make_unique<ReclaimOp>(*this, deps_, inode));
}

void Reclaims::Resume(InodeId after) {
  const std::vector<InodeId> page = Orphans(deps_.meta, after, kOrphanPage);
  for (const InodeId orphan : page) {
    if (!IsHeld(deps_.meta, orphan)) Ensure(orphan);
  }
  if (page.size() < kOrphanPage) return;
  deps_.timers.At(deps_.time.clock().NowNanos() + kOrphanPauseNanos, [this, last = page.back()] { Resume(last); });
}

std::string ReclaimOp::WaitReason() const { return "inode " + ToString(inode_) + " is being reclaimed"; }

Progress ReclaimOp::RetryLater() {
  procedure_.reset();
  waiting_ = true;
  owner_.OnRefused(inode_);
  deps_.scheduler.inodes().Unlock(inode_, id);
  deps_.scheduler.WakeInode(inode_);
  deps_.timers.At(deps_.time.now() + kReclaimRetryNanos, [&deps = deps_, me = id] {
    if (auto* op = deps.scheduler.FindOperation<ReclaimOp>(me)) op->waiting_ = false;
    deps.scheduler.Wake(me);
  });
  return Progress::kWaiting;
}

Progress ReclaimOp::Step() {
  if (waiting_) return Progress::kWaiting;
  auto finish = [&] {
    owner_.OnFinished(inode_);
    deps_.scheduler.inodes().Unlock(inode_, id);
    deps_.scheduler.WakeInode(inode_);
    return Progress::kFinished;
  };
  const auto record = InodeRecordOf(deps_.meta, inode_);
  if (!record || record->nlink() > 0 || record->cut().deleted() || IsHeld(deps_.meta, inode_)) {
    if (procedure_ != nullptr) procedure_->Refuse();  // takes the tombstones back
    return finish();
  }
  if (procedure_ != nullptr) {
    switch (procedure_->state()) {
      case DeleteProcedure::State::kPreparing:
        return Progress::kWaiting;
      case DeleteProcedure::State::kRefused:
        CAIRN_LOG(Info, "inode {} cannot be reclaimed yet: {}", inode_.value(),
                  procedure_->refusal().message());
        return RetryLater();
      case DeleteProcedure::State::kReady: {
        proto::LogCommand command;
        command.set_new_epoch(deps_.ids.NextEpoch().value());
        command.mutable_reclaim_inode()->set_inode(inode_.value());
        command.set_all_tombstoned(procedure_->all_tombstoned());
        // Clones and snapshots may have come or gone meanwhile.
        const auto as_prepared = [this](const ApplyResult& outcome) {
          return outcome.ok() && procedure_->Matches(outcome.effects);
        };
        if (!deps_.pipeline.ApplyIf(command, as_prepared)) {
          procedure_->Refuse();
          return RetryLater();
        }
        procedure_->Committed();
        return finish();
      }
    }
  }
  const bool locked = deps_.scheduler.inodes().LockedByOther(inode_, id);
  if (deps_.recoveries.Cutting(inode_) || (locked && !deps_.recoveries.EndWithoutRoom(inode_))) {  // recovered first
    deps_.scheduler.inodes().Wait(inode_, id);
    return Progress::kWaiting;
  }
  if (!deps_.broker.OthersAtMost(inode_, SessionId{}, LeaseMode::kNone, true, id)) return Progress::kWaiting;
  if (!deps_.broker.NobodyHolds({inode_}, id)) return Progress::kWaiting;  // in the grace period, sessions still name their open files
  if (deps_.deletes.Saturated() || deps_.deletes.Paging(inode_)) {
    deps_.scheduler.WakeAt(deps_.time.now() + kBusyNanos, id);
    return Progress::kWaiting;
  }
  proto::LogCommand command;
  command.mutable_reclaim_inode()->set_inode(inode_.value());
  const Effects preview = deps_.pipeline.Preview(command).effects;
  for (ChunkId chunk : preview.chunks_deleting) {
    if (!deps_.deletes.MayStart(chunk) || !deps_.reconfigurations.YieldsToDelete(chunk))
      return RetryLater();
  }
  if (preview.chunks_deleting.empty() && preview.cuts.empty()) {  // a directory, a symbolic link, an empty file: nothing that needs a quorum
    command.set_new_epoch(deps_.ids.NextEpoch().value());
    return deps_.pipeline.Apply(command).ok() ? finish() : RetryLater();
  }
  if (!locked) deps_.scheduler.inodes().Lock(inode_, id);
  procedure_ = deps_.deletes.StartFor(preview, deps_.options.write_timeout_ms * kNanosPerMilli, id);
  if (procedure_->state() != DeleteProcedure::State::kPreparing) deps_.scheduler.Wake(id);
  return Progress::kWaiting;
}

}  // namespace cairn::master
