#include "chunkserver/store/record_writer.h"

#include <algorithm>
#include <chrono>
#include <vector>

#include "chunkserver/store/quarantine_clock.h"
#include "common/log.h"

namespace cairn::chunkserver {

Result<PresentReplica> RecordWriter::Load(ChunkId chunk) {
  auto found = index_->Find(chunk);
  if (!found.ok()) return directory_.IndexError(found.status());
  PresentReplica present;
  present.entry = *found;
  present.visible = present.entry && present.entry->quarantine_until == 0;
  if (present.visible) present.state = present.entry->state;
  if (present.entry && !present.visible) {
    present.state.promised = present.entry->state.promised;
    present.state.tombstone = present.entry->state.tombstone;
    present.state.sync_base = present.entry->state.sync_base;
  }
  present.state.promised = std::max(present.state.promised, index_->epoch_floor());
  return present;
}

void RecordWriter::SetNextState(const PresentReplica& present, const replication::ReplicaState& next,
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

Result<Record> RecordWriter::NewRecord(RecordType type, ChunkId chunk, const PresentReplica& present) {
  Record record;
  record.type = type;
  record.chunk = chunk;
  SetNextState(present, present.state, &record);
  if (present.entry) {
    if (present.visible) record.damage = present.entry->damage;
    record.first_segment = present.entry->first_segment;
    return record;
  }
  auto grave = index_->FindGrave(chunk);
  if (!grave.ok()) return directory_.IndexError(grave.status());
  record.first_segment = log_->end().segment;
  if (*grave) record.first_segment = std::min(record.first_segment, (*grave)->first_segment);
  return record;
}

Status RecordWriter::MakeAbsent(ChunkId chunk, PresentReplica* present) {
  if (!present->entry || present->visible) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(Record record, NewRecord(RecordType::kErase, chunk, *present));
  record.state = replication::ReplicaState{};
  record.damage = Damage::kNone;
  record.quarantine_until = 0;
  CAIRN_RETURN_IF_ERROR(Commit(&record, {}));
  present->entry.reset();
  return Status::Ok();
}

Status RecordWriter::MarkDamagedLocked(ChunkId chunk, const PresentReplica& present, Damage damage) {
  if (!present.visible || present.entry->damage >= damage) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(Record record, NewRecord(RecordType::kState, chunk, present));
  record.damage = damage;
  if (!directory_.health().read_only()) return Commit(&record, {});
  // In memory only: the index of a failed disk gets no checkpoint.
  return index_->Apply(record, {log_->end(), log_->end(), log_->synced(), {}});
}

Status RecordWriter::CountRecord(Record* record) {
  const auto entry = index_->Find(record->chunk);
  if (!entry.ok()) return directory_.IndexError(entry.status());
  record->ordinal = OrdinalAfter(*entry ? (*entry)->ordinal : 0);
  if (record->type == RecordType::kMap && *entry && record->lineage == replication::Lineage{} &&
      options_.rules.Hold(StoreRule::kMapsNameTheFamily))
    record->lineage = (*entry)->lineage;
  return Status::Ok();
}

Status RecordWriter::Commit(Record* record, std::span<const std::span<const std::byte>> payload,
                            SegmentLog::Layout layout) {
  CAIRN_RETURN_IF_ERROR(CountRecord(record));
  SegmentLog::Place place;
  Status appended = log_->Append(record, payload, &place, layout);
  // Changes without data are what makes room: deletes, above all.
  if (appended.code() == StatusCode::kNoSpace && payload.empty() && directory_.spare().Give()) {
    CAIRN_LOG(Warning, "{}: full: the space that was kept for deletes is used", options_.directory);
    appended = log_->Append(record, payload, &place);
    WantCheckpoint();
  }
  CAIRN_RETURN_IF_ERROR(appended);
  // The record is in the log: if the index cannot follow, only replay can bring them together again.
  if (Status applied = index_->Apply(*record, place); !applied.ok()) return directory_.IndexError(applied);
  CountAppended(SizeOf(*record).total_bytes());
  return Status::Ok();
}

Status RecordWriter::CommitStates(std::span<Record> records) {
  for (Record& record : records) CAIRN_RETURN_IF_ERROR(CountRecord(&record));
  std::vector<SegmentLog::Place> places;
  Status appended = log_->AppendStates(records, &places);
  if (appended.code() == StatusCode::kNoSpace && directory_.spare().Give()) {
    CAIRN_LOG(Warning, "{}: full: the space that was kept for deletes is used", options_.directory);
    appended = log_->AppendStates(records.subspan(places.size()), &places);
    WantCheckpoint();
  }
  const auto in_log = records.first(places.size());
  if (Status applied = index_->ApplyStates(in_log, places); !applied.ok())
    return directory_.IndexError(applied);
  uint64_t bytes = 0;
  for (const Record& record : in_log) bytes += SizeOf(record).total_bytes();
  CountAppended(bytes);
  return appended;
}

void RecordWriter::CountAppended(uint64_t bytes) {
  log_bytes_since_checkpoint_ += bytes;
  space_.NoteAppended(bytes);
  appended_bytes_ += bytes;
  if (CheckpointDue()) WantCheckpoint();
  if (index_->memory_bytes() >= 4 * space_.checkpoint_memory_bytes()) checkpoint_overdue_ = true;
}

bool RecordWriter::CheckpointDue() const {
  return log_bytes_since_checkpoint_ >= options_.checkpoint_bytes ||
         index_->memory_bytes() >= space_.checkpoint_memory_bytes();
}

uint64_t RecordWriter::CheckpointNeeds() const {
  return index_->memory_bytes() + space_.checkpoint_slack_bytes();
}

Status RecordWriter::FreezeIndex() {
  CAIRN_RETURN_IF_ERROR(log_->Sync(SyncPoint::kBeforeIndex));
  if (Status frozen = index_->Freeze(log_->end()); !frozen.ok()) return directory_.IndexError(frozen);
  log_bytes_since_checkpoint_ = 0;
  checkpoint_overdue_ = false;
  return Status::Ok();
}

WriteGuard::WriteGuard(const RecordWriter& writer, UnlessHung)
    : writer_(writer), lock_(writer.mu_, std::try_to_lock) {
  while (!lock_ && !lock_.try_lock_until(WriteLock::WaitClock::now() + std::chrono::milliseconds(100))) {
    if (writer.hung()) return;
  }
}

Status WriteGuard::status() const {
  if (lock_) return Status::Ok();
  return {StatusCode::kUnavailable, "disk " + writer_.options_.directory + " is hung; check the device"};
}

}  // namespace cairn::chunkserver
