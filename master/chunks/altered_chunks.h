// What a reconfiguration does when it would change the bytes of a snapshot or clone.
//
// Thread-safety: core thread only.
#pragma once

#include <string_view>

#include "common/replication/recovery.h"
#include "master/chunks/reconfigurations.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

// Stored as the detail of a damaged chunk. If the text changes, such a chunk is examined again.
inline constexpr std::string_view kOverwrittenDetail =
    "overwritten after the metadata backup, in which a snapshot or clone shares it (`cairn master changes` "
    "names them); remove those, or let them all show the newer data with `cairn loss accept`";

Status LogFormChange(CommitPipeline& pipeline, const proto::ChangeFormCmd& change);

// Whether the procedure is about to give a snapshot or clone what was written after a restored backup.
bool WouldOverwriteFrozen(const MetaReader& meta, const proto::ChunkRecord& record,
                          const replication::Reconfiguration& procedure);

void LogChunkDamaged(CommitPipeline& pipeline, ChunkId chunk, std::string_view detail);

// Marks no replica as up to date, so readers get the reason instead of trying replicas that refuse them.
void HoldOverwrittenChunk(CommitPipeline& pipeline, ChunkId chunk, const proto::ChunkRecord& record);

// A snapshot with other bytes is no longer the one that was sent, so streams that build on it carry the
// chunk.
void RenewGuidsOfSnapshots(CommitPipeline& pipeline, EventLog& events, ChunkId chunk,
                           const proto::ChunkRecord& record, Epoch fresh);

}  // namespace cairn::master
