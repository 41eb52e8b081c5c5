#include "master/snapshots/staging_driver.h"

#include <memory>
#include <utility>

#include "common/escape.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/log/id_allocator.h"
#include "master/runtime/conversions.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/session_registry.h"
#include "master/sessions/volume_gate.h"
#include "master/snapshots/snapshot_op.h"
#include "master/snapshots/snapshot_taker.h"
#include "master/state/snapshots/past_restores.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {
namespace {

using proto::StagingRecord;

constexpr int kStepsPerStagingSlice = 64;  // also where the clock stands still
constexpr int64_t kClosingPatienceNanos = 60 * kNanosPerSecond;
constexpr int64_t kResumableSeconds = 86400;

}  // namespace

class StagingDriver::DriveOp final : public Operation {
 public:
  DriveOp(StagingDriver& owner, uint64_t volume) : owner_(owner), deps_(owner.deps_), volume_(volume) {}

  Progress Step() override {
    const StagingRecord staging = LoadStaging(deps_.meta, volume_);
    if (staging.phase() != StagingRecord::CLOSING) closing_since_ns_ = 0;
    if (!NeedsClosedGate(staging) && !OpenGateWhenDurable()) return Progress::kWaiting;
    switch (staging.phase()) {
      case StagingRecord::DONE:
        owner_.running_.erase(volume_);
        return Progress::kFinished;
      case StagingRecord::RECEIVING:
        EndIfAbandoned(staging);
        break;
      case StagingRecord::CLOSING:
        CloseGate(staging);
        break;
      case StagingRecord::PUBLISHING:
        Publish(staging);
        break;
      default:
        RunSlice(staging.phase());
    }
    return Progress::kWaiting;
  }

  std::string WaitReason() const override { return publishing_; }

 private:
  // Nobody may build on a state that a loss of power could take back.
  bool OpenGateWhenDurable() {
    if (!deps_.gate.IsClosing(volume_)) return true;
    if (open_at_index_ == 0) {
      open_at_index_ =
          deps_.pipeline.has_uncommitted() ? deps_.pipeline.NextIndex() : deps_.pipeline.committed_index();
      deps_.pipeline.WhenDurable(open_at_index_, deps_.scheduler.Waker(id));
    }
    if (deps_.pipeline.durable_index() < open_at_index_) return false;
    open_at_index_ = 0;
    deps_.gate.Open(volume_);
    return true;
  }

  void EndIfAbandoned(const StagingRecord& staging) {
    const Session* receiver = deps_.sessions.Find(SessionId(staging.session()));
    if (receiver != nullptr && (receiver->channel != nullptr || !receiver->courtesy)) return;
    if (staging.resumable() && deps_.time.TimeNow().seconds() - staging.last_used() < kResumableSeconds)
      return;
    owner_.End(staging, {StatusCode::kFailedPrecondition,
                         "the receiver lost its connection to the master: receive the stream again"});
  }

  void CloseGate(StagingRecord staging) {
    if (closing_since_ns_ == 0 || deps_.sessions.InGrace(deps_.time.now()))
      closing_since_ns_ = deps_.time.now();
    if (!deps_.gate.Close(volume_, id)) {
      if (deps_.time.now() - closing_since_ns_ > kClosingPatienceNanos)
        owner_.End(staging, {StatusCode::kFailedPrecondition, "nothing was changed, because " +
                                                                  deps_.gate.Obstacle(volume_) +
                                                                  "; see `cairn session list`"});
      return;
    }
    // From here on no other snapshot can take the name or the last place.
    const Status possible = staging.has_received() ? owner_.taker_.Check(staging.received()) : Status::Ok();
    if (!possible.ok()) return owner_.End(staging, possible);
    EnterPhase(&staging, StagingRecord::COLLECTING);
    owner_.Store(std::move(staging));
  }

  void RunSlice(StagingRecord::Phase phase) {
    // A log that is full or slow must not make the batch grow.
    if (deps_.pipeline.committed_index() < slice_index_) return PauseFor(kStagingPauseNanos);
    const int64_t end_ns = deps_.time.clock().NowNanos() + kStagingSliceNanos;
    proto::StagingCmd step;
    step.set_volume(volume_);
    for (int i = 0; i < kStepsPerStagingSlice; ++i) {
      const Status status = owner_.Apply(step);
      const StagingRecord staging = LoadStaging(deps_.meta, volume_);
      if (!status.ok() && phase <= StagingRecord::CHECKING) return owner_.End(staging, status);
      if (staging.phase() != phase || deps_.time.clock().NowNanos() >= end_ns || deps_.timers.RoundIsSpent())
        break;
    }
    slice_index_ = deps_.pipeline.log_index();
    PauseFor(kStagingPauseNanos);
  }

  void Publish(const StagingRecord& staging) {
    if (staging.has_received()) {
      const Result<TakeProgress> taken = owner_.taker_.Take(staging.received(), staging.actor());
      publishing_ = taken.ok() ? taken->text : taken.status().message();
      if (!taken.ok() || !taken->done) return PauseFor(taken.ok() ? kStagingSliceNanos : kBusyNanos);
    } else {
      PastRestore restore;
      restore.set_volume(volume_);
      restore.set_snapshot(staging.base());
      restore.set_first_chunk(
          SnapshotById(deps_.meta, volume_, staging.base()).value_or(proto::SnapshotRecord()).chunks_below());
      restore.set_chunks_below(deps_.ids.NextChunk().value());
      deps_.pipeline.Write([&](MetaTxn* txn) { AddPastRestore(txn, restore); });
      deps_.events.Add(Severity::kInfo, "snapshot.restored",
                       VolumePathOf(deps_.meta, volume_) + " was restored to snapshot '" +
                           EncodeName(staging.base_name()) + "'",
                       {.by = staging.actor()});
    }
    owner_.End(staging, Status::Ok());
  }

  // One timer at a time, however often the operation is woken in between.
  void PauseFor(int64_t nanos) {
    deps_.timers.Cancel(timer_);
    timer_ = deps_.timers.At(deps_.time.clock().NowNanos() + nanos, deps_.scheduler.Waker(id));
  }

  StagingDriver& owner_;
  const StagingDeps& deps_;
  const uint64_t volume_;
  Timers::Id timer_{-1, 0};
  int64_t closing_since_ns_ = 0;
  uint64_t slice_index_ = 0;
  uint64_t open_at_index_ = 0;
  std::string publishing_;
};

void StagingDriver::Start() {
  for (const StagingRecord& staging : UnfinishedStagings(deps_.meta)) {
    if (NeedsClosedGate(staging) && staging.phase() != StagingRecord::CLOSING)
      deps_.gate.KeepClosed(staging.volume());
    Drive(staging.volume());
  }
}

void StagingDriver::Tick() {
  for (const auto& [volume, operation] : running_) deps_.scheduler.Wake(operation);
}

void StagingDriver::Drive(uint64_t volume) {
  if (!running_.contains(volume))
    running_[volume] = deps_.scheduler.StartOperation(std::make_unique<DriveOp>(*this, volume));
  deps_.scheduler.Wake(running_[volume]);
}

void StagingDriver::Store(StagingRecord staging) {
  staging.set_last_used(deps_.time.TimeNow().seconds());
  deps_.pipeline.Write([&](MetaTxn* txn) { SaveStaging(txn, staging); });
  deps_.pipeline.NextIndex();
  Drive(staging.volume());
}

void StagingDriver::End(StagingRecord staging, const Status& outcome) {
  EndStaging(&staging, outcome);
  Store(std::move(staging));
}

Status StagingDriver::Apply(const proto::StagingCmd& step, const proto::Credentials& caller) {
  proto::LogCommand command;
  command.set_staging(step.SerializeAsString());
  *command.mutable_credentials() = caller;
  command.set_new_epoch(deps_.ids.NextEpoch().value());
  if (step.has_image()) command.set_new_inode(deps_.ids.NextInode().value());
  return FromProto(deps_.pipeline.Apply(command).reply.status());
}

std::string StagingDriver::Describe(const StagingRecord& staging) const {
  const std::string count =
      std::to_string(staging.inodes_done()) + " of " + std::to_string(staging.inodes()) + " inodes";
  switch (staging.phase()) {
    case StagingRecord::CLOSING:
      return "waiting: " + deps_.gate.Obstacle(staging.volume());
    case StagingRecord::COLLECTING:
      return "finding changes: " + std::to_string(staging.inodes()) + " inodes";
    case StagingRecord::CHECKING:
      return "checking: " + count;
    case StagingRecord::DETACHING:
      return "removing old names: " + count;
    case StagingRecord::UPDATING:
      return "updating: " + count;
    case StagingRecord::PUBLISHING:
      return "finishing: " +
             deps_.scheduler.FindOperation<Operation>(running_.at(staging.volume()))->WaitReason();
    default:
      return "cleaning up: " + count;
  }
}

}  // namespace cairn::master
