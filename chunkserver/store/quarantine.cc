// Replicas in quarantine. The protocol treats them as absent. The promises of that absent replica are
// recorded in the quarantined entry, beside its stamps and bytes.
#include <algorithm>

#include "chunkserver/store/log_chunk_store.h"

namespace cairn::chunkserver {

void LogChunkStore::SetNextState(const Present& present, const replication::ReplicaState& next,
                                 Record* record) const {
  if (!present.entry || present.visible) {
    record->state = next;
    return;
  }
  record->state = present.entry->state;
  record->state.promised = next.promised;
  record->state.tombstone = next.tombstone;
  record->state.sync_base = next.sync_base;
  record->damage = present.entry->damage;
  // Expiry forgets the promise, so it must not follow at once.
  const uint64_t grace_s = std::min(options_.quarantine_seconds, QuarantineClock::kGraceSeconds);
  record->quarantine_until = std::max(present.entry->quarantine_until, env_->WallSeconds() + grace_s);
}

bool LogChunkStore::InQuarantine(ChunkId chunk) const {
  const auto entry = index_->Peek(chunk);
  return entry.ok() && entry->value_or(ChunkEntry{}).quarantine_until != 0;
}

Result<std::vector<QuarantinedReplica>> LogChunkStore::ListQuarantine(ChunkId after, size_t limit) const {
  std::vector<QuarantinedReplica> list;
  while (list.size() < limit) {
    const auto chunks = index_->QuarantinesEndingBy(UINT64_MAX, limit - list.size(), after);
    if (!chunks.ok()) return IndexError(chunks.status());
    if (chunks->empty()) break;
    for (const ChunkId chunk : *chunks) {
      const auto found = index_->Peek(chunk);
      if (!found.ok()) return IndexError(found.status());
      const ChunkEntry entry = found->value_or(ChunkEntry{});
      if (entry.quarantine_until != 0) list.push_back({InfoOf(chunk, entry), entry.quarantine_until});
    }
    after = chunks->back();
  }
  return list;
}

Status LogChunkStore::Unquarantine(ChunkId chunk) {
  CAIRN_ASSIGN_OR_RETURN(const auto lock, LockUnlessHung());
  CAIRN_RETURN_IF_ERROR(CheckWritable());
  CAIRN_ASSIGN_OR_RETURN(const Present present, Load(chunk));
  if (!present.entry) {
    return {StatusCode::kUnknownChunk,
            "chunk " + ToString(chunk) + " is not in quarantine in " + options_.directory};
  }
  if (present.visible) return Status::Ok();
  DropShadow(chunk);  // that sync assumed an absent replica
  CAIRN_ASSIGN_OR_RETURN(Record record, NewRecord(RecordType::kState, chunk, present));
  record.state.sync_base.reset();
  record.quarantine_until = 0;
  return Commit(&record, {});
}

}  // namespace cairn::chunkserver
