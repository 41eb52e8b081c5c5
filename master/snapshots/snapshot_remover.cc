#include "master/snapshots/snapshot_remover.h"

#include <utility>

#include "common/escape.h"
#include "common/log.h"
#include "master/log/commit_pipeline.h"
#include "master/sessions/snapshot_recalls.h"
#include "master/sessions/volume_gate.h"
#include "master/snapshots/snapshot_commits.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/streams/staging.h"

namespace cairn::master {

SnapshotRemover::SnapshotRemover(const SnapshotRemoverDeps& deps)
    : deps_(deps), slices_(deps.time.clock(), deps.timers, [this] { return TrimNext(); }) {}

void SnapshotRemover::Start() {
  for (const proto::SnapshotRecord& snapshot : AllSnapshots(deps_.meta)) {
    if (snapshot.state() == proto::SNAPSHOT_PENDING) abandoned_.push_back(snapshot);
    if (snapshot.state() == proto::SNAPSHOT_REMOVING) removing_[snapshot.volume()].insert(snapshot.id());
  }
}

bool SnapshotRemover::DiscardAbandoned() {
  if (deps_.sessions.InGrace(deps_.time.now())) return false;
  for (const proto::SnapshotRecord& snapshot : std::exchange(abandoned_, {})) Discard(snapshot);
  return true;
}

Result<bool> SnapshotRemover::Remove(const proto::SnapshotRecord& snapshot, OperationId operation) {
  if (deps_.sessions.InGrace(deps_.time.now()) || deps_.gate.IsClosing(snapshot.volume())) return false;
  if (StagingUsesSnapshot(deps_.meta, snapshot.volume(), snapshot.id())) {
    return Status(StatusCode::kBusy, "a stream that builds on snapshot '" + EscapeLine(snapshot.name()) +
                                         "' is being received: remove it afterwards");
  }
  if (!RecallSnapshotViews(deps_.meta, deps_.leases, deps_.broker, snapshot, operation)) return false;
  CAIRN_RETURN_IF_ERROR(CommitSnapshotState(deps_.pipeline, snapshot, proto::SNAPSHOT_REMOVING));
  removing_[snapshot.volume()].insert(snapshot.id());
  slices_.Run();
  return true;
}

void SnapshotRemover::Discard(const proto::SnapshotRecord& snapshot) {
  const Status status = CommitSnapshotState(deps_.pipeline, snapshot, proto::SNAPSHOT_REMOVING);
  CAIRN_LOG(Info, "discarding the pending {}: {}", SnapshotTitle(deps_.meta, snapshot), status.ToString());
  if (status.ok()) removing_[snapshot.volume()].insert(snapshot.id());
}

bool SnapshotRemover::TrimNext() {
  if (!DiscardAbandoned()) return false;
  for (size_t tried = 0; tried < removing_.size(); ++tried) {
    auto next = removing_.upper_bound(last_volume_);
    if (next == removing_.end()) next = removing_.begin();
    last_volume_ = next->first;
    if (deps_.gate.IsClosing(last_volume_)) continue;  // a restore walks the history
    const uint64_t oldest = *next->second.begin();
    proto::LogCommand command;
    command.mutable_drop_history()->set_volume(last_volume_);
    command.mutable_drop_history()->set_snapshot(oldest);
    if (!deps_.pipeline.Apply(command).ok()) return false;
    if (!SnapshotById(deps_.meta, last_volume_, oldest)) next->second.erase(oldest);
    if (next->second.empty()) removing_.erase(next);
    return true;
  }
  return false;
}

}  // namespace cairn::master
