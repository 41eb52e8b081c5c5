#include "master/snapshots/snapshot_commits.h"

#include <functional>

#include "common/escape.h"
#include "master/log/commit_pipeline.h"
#include "master/snapshots/snapshot_op.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/tenants/volumes.h"

namespace cairn::master {
namespace {

Status WriteSnapshotDurably(CommitPipeline& pipeline, const std::function<void(MetaTxn*)>& write) {
  pipeline.Write(write);
  pipeline.NextIndex();
  pipeline.CommitAndSync();
  return pipeline.status();
}

}  // namespace

Result<proto::SnapshotRecord> CommitPendingSnapshot(const SnapshotDeps& deps, proto::SnapshotRecord record) {
  if (record.volume() != 0 && !VolumeById(deps.meta, record.volume()))
    return Status(StatusCode::kNotFound, "the volume was removed");
  if (!record.has_created()) *record.mutable_created() = deps.time.TimeNow();
  record.set_state(proto::SNAPSHOT_PENDING);
  CAIRN_RETURN_IF_ERROR(
      WriteSnapshotDurably(deps.pipeline, [&](MetaTxn* txn) { record = AddSnapshot(txn, record); }));
  return record;
}

Status CommitSnapshotState(CommitPipeline& pipeline, proto::SnapshotRecord record,
                           proto::SnapshotState state) {
  record.set_state(state);
  return WriteSnapshotDurably(pipeline, [&](MetaTxn* txn) { SaveSnapshot(txn, record); });
}

std::string SnapshotTitle(const MetaReader& meta, const proto::SnapshotRecord& snapshot) {
  return "snapshot " + EncodeName(snapshot.name()) + " of " + VolumePathOf(meta, snapshot.volume());
}

}  // namespace cairn::master
