// Replicas in quarantine. The protocol treats them as absent. The promises of that absent replica are
// recorded in the quarantined entry, beside its stamps and bytes.
#include "chunkserver/store/quarantine.h"

namespace cairn::chunkserver {
namespace {

constexpr size_t kQuarantinesPerCall = 4096;
constexpr uint64_t kSearchedPerSecond = 20'000;

}  // namespace

bool ReplicaQuarantine::InQuarantine(ChunkId chunk) const {
  const auto entry = index_->Peek(chunk);
  return entry.ok() && entry->value_or(ChunkEntry{}).quarantine_until != 0;
}

Result<std::vector<QuarantinedReplica>> ReplicaQuarantine::ListQuarantine(ChunkId after, size_t limit) const {
  std::vector<QuarantinedReplica> list;
  while (list.size() < limit) {
    const auto chunks = index_->QuarantinesEndingBy(UINT64_MAX, limit - list.size(), after);
    if (!chunks.ok()) return directory_.IndexError(chunks.status());
    if (chunks->empty()) break;
    for (const ChunkId chunk : *chunks) {
      const auto found = index_->PeekListed(chunk);
      if (!found.ok()) return directory_.IndexError(found.status());
      const ChunkEntry entry = found->value_or(ChunkEntry{});
      if (entry.quarantine_until != 0) list.push_back({reader_.InfoOf(chunk, entry), entry.quarantine_until});
    }
    after = chunks->back();
  }
  return list;
}

Status ReplicaQuarantine::Unquarantine(ChunkId chunk) {
  const WriteGuard lock(writer_, WriteGuard::kUnlessHung);
  CAIRN_RETURN_IF_ERROR(lock.status());
  CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
  CAIRN_ASSIGN_OR_RETURN(const PresentReplica present, writer_.Load(chunk));
  if (!present.entry) {
    return {StatusCode::kUnknownChunk,
            "chunk " + ToString(chunk) + " is not in quarantine in " + options_.directory};
  }
  if (present.visible) return Status::Ok();
  syncs_.DropShadow(chunk);  // that sync assumed an absent replica
  CAIRN_ASSIGN_OR_RETURN(Record record, writer_.NewRecord(RecordType::kState, chunk, present));
  record.state.sync_base.reset();
  record.quarantine_until = 0;
  return writer_.Commit(&record, {});
}

Status ReplicaQuarantine::EndQuarantines() {
  const uint64_t expired = quarantine_clock_.ExpiredUpTo(env_->WallSeconds(), env_->SteadySeconds());
  if (env_->SteadySeconds() < next_search_s_) return Status::Ok();
  auto ended = index_->QuarantinesEndingBy(expired, kQuarantinesPerCall);
  if (!ended.ok()) return directory_.IndexError(ended.status());
  if (ended->size() < kQuarantinesPerCall) {  // all were searched, and there may be millions
    const WriteGuard lock(writer_);
    next_search_s_ = env_->SteadySeconds() + index_->quarantined_chunks() / kSearchedPerSecond;
  }
  for (const ChunkId chunk : *ended) {
    const WriteGuard lock(writer_);
    CAIRN_ASSIGN_OR_RETURN(PresentReplica present, writer_.Load(chunk));
    if (!present.entry || present.entry->quarantine_until > expired) continue;  // renewed meanwhile
    CAIRN_RETURN_IF_ERROR(writer_.MakeAbsent(chunk, &present));
  }
  return Status::Ok();
}

}  // namespace cairn::chunkserver
