#include "master/chunks/altered_chunks.h"

#include <fmt/format.h>

#include <map>
#include <set>
#include <string>

#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/recovery/restore_report.h"
#include "master/runtime/conversions.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/keys.h"
#include "master/state/queries.h"
#include "master/state/snapshots/alterations.h"
#include "master/state/snapshots/shown_ids.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {
namespace {

bool BringsNewCopies(const proto::ChangeFormCmd& change) {
  return change.kind() == proto::ChangeFormCmd::COOL || change.kind() == proto::ChangeFormCmd::WARM ||
         change.kind() == proto::ChangeFormCmd::PLACE;
}

// Its file is deleted, but its own record does not say so yet.
bool AwaitsItsSlice(const MetaReader& meta, ChunkId chunk) {
  const auto record = ChunkRecordOf(meta, chunk);
  const auto file =
      record && !record->shared() ? InodeRecordOf(meta, InodeId(record->inode())) : std::nullopt;
  return file && file->cut().deleted();
}

}  // namespace

bool WouldOverwriteFrozen(const MetaReader& meta, const proto::ChunkRecord& record,
                          const replication::Reconfiguration& procedure) {
  const bool has_base = procedure.phase() == replication::Reconfiguration::Phase::kInstalling ||
                        procedure.phase() == replication::Reconfiguration::Phase::kActivating;
  return has_base && !procedure.input().accept_loss && !procedure.input().open &&
         procedure.base().seq > record.sealed().seq() && RestoreReport::ActiveIn(meta) &&
         IsFrozen(meta, record);
}

Status LogFormChange(CommitPipeline& pipeline, const proto::ChangeFormCmd& change) {
  // The delete rests on the tombstones of the present copies, and new ones would have none.
  if (BringsNewCopies(change) && AwaitsItsSlice(pipeline.reader(), ChunkId(change.chunk())))
    return {StatusCode::kConflict, "chunk " + ToString(ChunkId(change.chunk())) + " is being deleted"};
  proto::LogCommand command;
  *command.mutable_change_form() = change;
  return FromProto(pipeline.Apply(command).reply.status());
}

void LogChunkDamaged(CommitPipeline& pipeline, ChunkId chunk, std::string_view detail) {
  proto::LogCommand command;
  command.mutable_mark_damaged()->set_chunk(chunk.value());
  command.mutable_mark_damaged()->set_detail(std::string(detail));
  pipeline.Apply(command);
}

void HoldOverwrittenChunk(CommitPipeline& pipeline, ChunkId chunk, const proto::ChunkRecord& record) {
  LogChunkDamaged(pipeline, chunk, kOverwrittenDetail);
  proto::LogCommand command;
  command.mutable_report_carriers()->set_chunk(chunk.value());
  *command.mutable_report_carriers()->mutable_stamp() = record.sealed();
  pipeline.Apply(command);
}

void RenewGuidsOfSnapshots(CommitPipeline& pipeline, EventLog& events, ChunkId chunk,
                           const proto::ChunkRecord& record, Epoch fresh) {
  std::map<uint64_t, proto::SnapshotRecord> altered;
  std::set<AlterationRow> rows;
  AnyFileOfChunk(pipeline.reader(), chunk, record, [&](InodeId file) {
    if (const auto origin = OriginOfShown(pipeline.reader(), file)) {
      altered[origin->snapshot.id()] = origin->snapshot;
      rows.insert(
          AlteredChunkRow(pipeline.reader(), origin->snapshot.volume(), origin->inode, record.index()));
    }
    return false;
  });
  if (altered.empty()) return;
  for (auto& [id, snapshot] : altered) {
    const std::string guid = keys::Key(fresh.value()) + snapshot.guid().substr(sizeof(uint64_t));
    rows.insert(NewGuidRow(pipeline.reader(), snapshot, guid));
    snapshot.set_guid(guid);
    pipeline.Put(Family::kMeta, keys::Key(kSnapshotRecordPrefix, snapshot.volume(), id),
                 snapshot.SerializeAsString());
  }
  for (const auto& [key, value] : rows) pipeline.Put(Family::kMeta, key, value);
  events.Add(Severity::kWarning, "snapshot.altered",
             fmt::format("{} may have changed in the snapshots that show it ({}). Mirrors and earlier "
                         "streams may still have its old data",
                         PathOfChunk(pipeline.reader(), record), altered.size()),
             {.chunk = chunk, .inode = InodeId(record.inode())});
}

}  // namespace cairn::master
