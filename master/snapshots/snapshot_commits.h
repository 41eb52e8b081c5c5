// The writes that move a snapshot through its states. No client could replay them after a power cut, so
// the log is synced before anything can build on them.
//
// Thread-safety: core thread only.
#pragma once

#include <string>

#include "master/snapshots/snapshot_deps.h"
#include "proto/cairn/snapshots.pb.h"

namespace cairn::master {

// Returns the record with its id.
Result<proto::SnapshotRecord> CommitPendingSnapshot(const SnapshotDeps& deps, proto::SnapshotRecord record);
Status CommitSnapshotState(CommitPipeline& pipeline, proto::SnapshotRecord record,
                           proto::SnapshotState state);

// "snapshot NAME of /VOLUME", for messages.
std::string SnapshotTitle(const MetaReader& meta, const proto::SnapshotRecord& snapshot);

}  // namespace cairn::master
