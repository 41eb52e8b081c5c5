#include "master/snapshots/take_op.h"

#include <array>

#include "common/log.h"
#include "master/chunks/forgotten_writes.h"
#include "master/chunks/recover_op.h"
#include "master/log/event_log.h"
#include "master/log/id_allocator.h"
#include "master/repair/power_cut_watch.h"
#include "master/runtime/conversions.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/snapshot_recalls.h"
#include "master/sessions/volume_gate.h"
#include "master/snapshots/snapshot_commits.h"
#include "master/snapshots/snapshot_remover.h"
#include "master/state/queries.h"
#include "master/state/streams/mirrors.h"

namespace cairn::master {
namespace {

constexpr int64_t kTakePollNanos = 2 * kNanosPerMilli;
constexpr std::array<int64_t, 6> kWriterPauseMillis{800, 800, 800, 1600, 3200, 6400};  // by attempt

}  // namespace

TakeSnapshotOp::TakeSnapshotOp(const SnapshotDeps& deps, const TakeDeps& take_deps, SnapshotRemover& remover,
                               proto::SnapshotRecord wanted, std::string actor, Failed failed)
    : deps_(deps),
      take_deps_(take_deps),
      remover_(remover),
      wanted_(std::move(wanted)),
      actor_(std::move(actor)),
      failed_(std::move(failed)),
      phase_since_ns_(deps.time.now()) {}

Progress TakeSnapshotOp::Step() {
  if (!pending_ && !wanted_.received() && deps_.gate.IsClosing(wanted_.volume())) {
    Undo();
    return Progress::kFinished;
  }
  switch (phase_) {
    case Phase::kBeginning:
      return Begin();
    case Phase::kFlushing:
      return Flush();
    case Phase::kPausing:
      return Pause();
    case Phase::kSyncing:
      return Sync();
    case Phase::kPublishing:
      break;
  }
  return Publish();
}

std::string TakeSnapshotOp::WaitReason() const {
  if (phase_ == Phase::kBeginning) return "clients and chunkservers are reconnecting to the master";
  if (phase_ == Phase::kSyncing) return sync_->obstacle();
  return writers_.empty() ? "clients are updating their caches"
                          : deps_.gate.DescribeHolder(writers_.back().first);
}

Progress TakeSnapshotOp::Begin() {
  const int64_t now_ns = deps_.time.now();
  if (deps_.sessions.InGrace(now_ns)) {
    phase_since_ns_ = now_ns;
    return Poll();
  }
  // After a power cut, files may be longer or shorter than on record. That doubt may last long.
  if ((!take_deps_.forgotten.Settled() || take_deps_.power_cuts.Searching()) &&
      now_ns - phase_since_ns_ < take_deps_.options.write_timeout_ms * kNanosPerMilli)
    return Poll();
  began_ = take_deps_.ids.NextEpoch();
  RecallWriters();
  if (!writers_.empty())
    CAIRN_LOG(Info, "{} waits for {} written files", SnapshotTitle(deps_.meta, wanted_), writers_.size());
  return Enter(Phase::kFlushing);
}

Progress TakeSnapshotOp::Flush() {
  const size_t before = writers_.size();
  if (WritersDone()) return Enter(Phase::kPausing);
  if (writers_.size() < before) phase_since_ns_ = deps_.time.now();
  phase_since_ns_ =
      std::max(phase_since_ns_, deps_.scheduler.inodes().LastProgressNanos(writers_.back().first));
  // A client that ignores its recall has lost the lease well before this.
  const int64_t patience_ns =
      3 * (take_deps_.options.session_lease_ms + take_deps_.options.write_timeout_ms) * kNanosPerMilli;
  if (deps_.time.now() - phase_since_ns_ < patience_ns) return Poll();
  return GiveUp({StatusCode::kBusy,
                 "after " + FormatSeconds(patience_ns) + ", " + WaitReason() + "; see `cairn status`"});
}

Progress TakeSnapshotOp::Pause() {
  if (WritersDone()) RecallWriters();
  if (!writers_.empty()) {
    const int64_t limit_ns = kWriterPauseMillis[attempt_] * kNanosPerMilli;
    if (deps_.time.now() - phase_since_ns_ < limit_ns) return Poll();
    return StartOver("after a pause of " + FormatSeconds(limit_ns) + ", " + WaitReason() +
                     "; see `cairn session list`");
  }
  proto::SnapshotRecord wanted = wanted_;
  wanted.set_chunks_below(take_deps_.ids.chunks_next().value());
  Result<proto::SnapshotRecord> record = CommitPendingSnapshot(deps_, std::move(wanted));
  if (!record.ok()) return GiveUp(record.status());
  CAIRN_LOG(Info, "{} is pending; writers paused for {} ms", SnapshotTitle(deps_.meta, wanted_),
            (deps_.time.clock().NowNanos() - phase_since_ns_) / kNanosPerMilli);
  pending_ = *std::move(record);
  // Its base is durable and the receiver has synced the rest, so the closed volume waits for no chunkserver.
  if (wanted_.received()) return Enter(Phase::kPublishing);
  sync_.emplace(take_deps_.sync, *pending_, began_, id);
  return Enter(Phase::kSyncing);
}

Progress TakeSnapshotOp::Sync() {
  switch (sync_->Advance()) {
    case DataSync::Outcome::kWaiting:
      return Poll();
    case DataSync::Outcome::kPowerLost:
      return StartOver(WaitReason());
    case DataSync::Outcome::kStuck:
      return GiveUp({StatusCode::kNoQuorum, WaitReason() + "; see `cairn status`"});
    case DataSync::Outcome::kDurable:
      break;
  }
  return Enter(Phase::kPublishing);
}

Progress TakeSnapshotOp::Publish() {
  if (!RecallSnapshotViews(deps_.meta, take_deps_.leases, take_deps_.broker, *pending_, id))
    return Progress::kWaiting;
  if (const Status ready = CommitSnapshotState(deps_.pipeline, *pending_, proto::SNAPSHOT_READY); !ready.ok())
    return GiveUp(ready);
  // Schedules and mirrors would push everything else out of the event log.
  if (wanted_.schedule().empty() && !IsMirrorSnapshot(deps_.meta, wanted_.volume(), wanted_.name())) {
    deps_.events.Add(Severity::kInfo, "snapshot.created", SnapshotTitle(deps_.meta, wanted_) + " was created",
                     {.by = actor_});
  }
  return Progress::kFinished;
}

// In the master's own name, so that a lapsed session loses its lease.
void TakeSnapshotOp::RecallWriters() {
  writers_.clear();
  for (const InodeId file : deps_.gate.WrittenFiles(wanted_.volume())) {
    const auto record = InodeRecordOf(deps_.meta, file);
    // What is left of a deleted file costs the snapshot only space, which is no reason to pause writers.
    if (record && (record->receiving() || (record->cut().deleted() && phase_ == Phase::kPausing))) continue;
    const HeldLease* held = take_deps_.leases.Find(file, take_deps_.leases.Writer(file));
    writers_.emplace_back(file, held == nullptr ? Epoch() : held->number);
    take_deps_.broker.SendRecalls(
        take_deps_.leases.RecallOthers(file, SessionId{}, LeaseMode::kRead, false, deps_.time.now()));
  }
}

bool TakeSnapshotOp::WritersDone() {
  std::erase_if(writers_, [this](const std::pair<InodeId, Epoch>& lease) {
    const HeldLease* held = take_deps_.leases.Find(lease.first, take_deps_.leases.Writer(lease.first));
    return (held == nullptr || held->number != lease.second) &&
           take_deps_.recoveries.Running(lease.first) == nullptr;
  });
  return writers_.empty();
}

Progress TakeSnapshotOp::Enter(Phase phase) {
  if (phase_ == Phase::kPausing) deps_.gate.AdmitWriters(wanted_.volume());
  if (phase == Phase::kPausing) deps_.gate.BarWriters(wanted_.volume());
  phase_ = phase;
  phase_since_ns_ = deps_.time.now();
  deps_.scheduler.Wake(id);
  return Progress::kWaiting;
}

Progress TakeSnapshotOp::Poll() {
  if (wake_ns_ <= deps_.time.now()) {
    wake_ns_ = deps_.time.clock().NowNanos() + kTakePollNanos;
    deps_.scheduler.WakeAt(wake_ns_, id);
  }
  return Progress::kWaiting;
}

Progress TakeSnapshotOp::StartOver(const std::string& why) {
  if (++attempt_ == kWriterPauseMillis.size()) return GiveUp({StatusCode::kBusy, why});
  CAIRN_LOG(Info, "{} starts over: {}", SnapshotTitle(deps_.meta, wanted_), why);
  Undo();
  return Progress::kWaiting;
}

Progress TakeSnapshotOp::GiveUp(const Status& why) {
  Undo();
  deps_.events.Add(Severity::kWarning, "snapshot.failed",
                   SnapshotTitle(deps_.meta, wanted_) + " was not taken: " + why.message(), {.by = actor_});
  failed_(why.WithContext("no snapshot was taken"));
  return Progress::kFinished;
}

void TakeSnapshotOp::Undo() {
  Enter(Phase::kBeginning);
  if (pending_) remover_.Discard(*pending_);
  pending_.reset();
}

}  // namespace cairn::master
