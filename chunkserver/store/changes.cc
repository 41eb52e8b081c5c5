// Changes of replicas: each is checked by the rules, appended as one record and applied to the index.
#include <algorithm>

#include "chunkserver/store/log_chunk_store.h"
#include "common/check.h"
#include "common/clock.h"
#include "common/log.h"

namespace cairn::chunkserver {
namespace {

using replication::Action;
using replication::Mutation;
using replication::MutationKind;
using replication::ReplicaInfo;
using replication::ReplicaState;
using replication::Verdict;

// Far beyond any chunk size; keeps block arithmetic from overflowing.
constexpr uint64_t kMaxChunkBytes = 1ull << 44;
constexpr int64_t kAskForSpaceEvery = 200 * kNanosPerMilli;
// While so much is free beside what the index needs, the file system is not asked for each delete.
constexpr uint64_t kAmpleBytes = 64ull << 20;
constexpr int kDeletesPerCheck = 1000;
constexpr uint64_t kStateRecordBytes = kRecordHeaderBytes;
// Others wait for the store's lock meanwhile.
constexpr size_t kSealsTogether = 128;

Status Validate(const wire::MutateRequest& request, std::span<const std::byte> data) {
  const Mutation& mutation = request.mutation;
  const auto invalid = [&](const std::string& what) {
    return Status(StatusCode::kInvalidArgument,
                  "mutation of chunk " + ToString(mutation.chunk) + ": " + what);
  };
  if (!mutation.chunk) return invalid("chunk 0 does not exist");
  if (mutation.offset > kMaxChunkBytes || mutation.length > kMaxChunkBytes ||
      mutation.offset + mutation.length > kMaxChunkBytes) {
    return invalid("range at " + std::to_string(mutation.offset) + " of " + std::to_string(mutation.length) +
                   " bytes is beyond any chunk");
  }
  switch (mutation.kind) {
    case MutationKind::kWrite: {
      if (data.empty() || data.size() != mutation.length || data.size() > wire::kMaxTransferBytes) {
        return invalid("a write of " + std::to_string(mutation.length) + " bytes came with " +
                       std::to_string(data.size()));
      }
      if (request.checksums.size() != BlocksTouched(mutation.offset, mutation.length)) {
        return invalid("a write of " + std::to_string(mutation.length) + " bytes came with " +
                       std::to_string(request.checksums.size()) + " checksums");
      }
      const int64_t bad = FirstBadBlock(mutation.chunk, mutation.offset, data, request.checksums);
      if (bad >= 0) {
        return {StatusCode::kCorrupt,
                "write to chunk " + ToString(mutation.chunk) + " refused: block " +
                    std::to_string(mutation.offset / kBlockBytes + static_cast<uint64_t>(bad)) +
                    " arrived damaged (its checksum does not match); send it again"};
      }
      return Status::Ok();
    }
    case MutationKind::kTruncate:
    case MutationKind::kZero:
      if (!data.empty()) return invalid("data with a truncation or zeroing");
      return Status::Ok();
  }
  return invalid("unknown kind");
}

}  // namespace

Status LogChunkStore::CheckWritable() const { return health_.failed() ? health_.failure() : Status::Ok(); }

// A disk that may have forgotten promises must not give new ones before the master's epoch floor stands in for them: a fenced
// writer could be confirmed again.
Status LogChunkStore::CheckTrusted() const {
  if (!amnesic()) return Status::Ok();
  return {StatusCode::kUnavailable,
          options_.directory + " may have lost what it confirmed before an unclean stop; it takes part again once the master was told"};
}

Status LogChunkStore::CheckRoom(uint64_t bytes) {
  written_at_s_ = env_->SteadySeconds();
  const int64_t now = SystemClock::Get()->NowNanos();
  if (room_left_bytes_ < static_cast<int64_t>(bytes) || now - room_checked_at_ns_ > kAskForSpaceEvery) {
    CAIRN_ASSIGN_OR_RETURN(const FileSystemSpace space, CurrentSpace());
    room_checked_at_ns_ = now;
    // Others write to this file system too: ask again well before the margin is used up. What was set aside and given up is to
    // come back.
    const uint64_t kept = options_.rules.Hold(StoreRule::kReserveIsKept) ? reserve_bytes_ + spare_.missing_bytes() : 0;
    const int64_t margin = static_cast<int64_t>(space.free_bytes) - static_cast<int64_t>(kept);
    if (margin < static_cast<int64_t>(bytes)) {
      room_left_bytes_ = 0;
      if (!room_full_ && reclaimable_bytes_ == 0) {
        CAIRN_LOG(Warning, "{}: full: {} bytes free, {} are kept in reserve; writes are refused",
                  options_.directory, space.free_bytes, kept);
      }
      room_full_ = true;
      return {StatusCode::kNoSpace, "the disk " + options_.directory +
                                        " is full: " + std::to_string(space.free_bytes) +
                                        " bytes free, of which " + std::to_string(kept) +
                                        " are kept for deletes and repair; delete something or add space"};
    }
    room_full_ = false;
    room_left_bytes_ = std::max<int64_t>(margin / 4, static_cast<int64_t>(bytes));
  }
  return Status::Ok();
}

void LogChunkStore::MakeRoomToDelete() {
  const auto space = env_->Space(options_.directory);
  if (space.ok() && space->free_bytes < checkpoint_memory_bytes_ + checkpoint_slack_bytes_ + room_to_move_bytes_) index_->RemoveOldFiles();
}

Status LogChunkStore::CheckRoomToDelete(uint64_t leave_bytes) {
  const int64_t now = SystemClock::Get()->NowNanos();
  if (deletes_left_ > 0 && now - deletes_checked_at_ns_ < kAskForSpaceEvery) {
    --deletes_left_;
    return Status::Ok();
  }
  const uint64_t needed = CheckpointNeeds() + leave_bytes;
  const uint64_t missing_before = spare_.missing_bytes();
  CAIRN_ASSIGN_OR_RETURN(const uint64_t free_bytes, FreeFor(needed, "deletes"));
  if (spare_.missing_bytes() != missing_before) WantCheckpoint();
  if (free_bytes < needed) {
    return {StatusCode::kNoSpace, "the disk " + options_.directory + " is full to the last: with " + std::to_string(free_bytes) +
                                      " bytes free, deletes wait until the space of earlier ones is given back"};
  }
  deletes_checked_at_ns_ = now;
  deletes_left_ = free_bytes - needed > kAmpleBytes ? kDeletesPerCheck : 0;
  return Status::Ok();
}

Result<LogChunkStore::Present> LogChunkStore::Load(ChunkId chunk) {
  auto found = index_->Find(chunk);
  if (!found.ok()) return IndexError(found.status());
  Present present;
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

Result<Record> LogChunkStore::NewRecord(RecordType type, ChunkId chunk, const Present& present) {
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
  if (!grave.ok()) return IndexError(grave.status());
  record.first_segment = log_->end().segment;
  if (*grave) record.first_segment = std::min(record.first_segment, (*grave)->first_segment);
  return record;
}

Status LogChunkStore::MakeAbsent(ChunkId chunk, Present* present) {
  if (!present->entry || present->visible) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(Record record, NewRecord(RecordType::kErase, chunk, *present));
  record.state = ReplicaState{};
  record.damage = Damage::kNone;
  record.quarantine_until = 0;
  CAIRN_RETURN_IF_ERROR(Commit(&record, {}));
  present->entry.reset();
  return Status::Ok();
}

ReplicaInfo LogChunkStore::InfoOf(ChunkId chunk, const ChunkEntry& entry) const {
  ReplicaInfo info;
  info.chunk = chunk;
  info.promised = std::max(entry.state.promised, index_->epoch_floor());
  info.accepted = entry.state.accepted;
  info.durable = DurableStamp(entry, log_->synced());
  info.length = entry.state.length;
  info.sealed = entry.state.sealed;
  info.tombstone = entry.state.tombstone;
  // Also after the master set a floor: a replica that has not been written or synced since may lack what it confirmed before.
  info.amnesic = amnesic() || entry.state.accepted.epoch < index_->epoch_floor();
  if (info.amnesic && !amnesic()) info.floor = index_->epoch_floor();
  info.corrupt = entry.damage != Damage::kNone;
  info.missed = entry.damage == Damage::kMissed;
  return info;
}

Status LogChunkStore::Mutate(const wire::MutateRequest& request, std::span<const std::byte> data,
                             ReplicaInfo* info) {
  CAIRN_RETURN_IF_ERROR(Validate(request, data));
  if (request.mutation.kind != MutationKind::kWrite) MakeRoomToDelete();
  const auto attempt = [&] { return TryMutate(request, data, info); };
  if (Status status = attempt(); status.code() != StatusCode::kNoSpace) return status;
  return RetryWithRoom(attempt);
}

Status LogChunkStore::TryMutate(const wire::MutateRequest& request, std::span<const std::byte> data, ReplicaInfo* info) {
  const Mutation& mutation = request.mutation;
  if (checkpoint_overdue_) CAIRN_RETURN_IF_ERROR(Checkpoint());  // bounds the index's memory
  CAIRN_ASSIGN_OR_RETURN(const auto lock, LockUnlessHung());
  CAIRN_ASSIGN_OR_RETURN(Present present, Load(mutation.chunk));
  if (present.visible && info != nullptr) *info = InfoOf(mutation.chunk, *present.entry);
  CAIRN_RETURN_IF_ERROR(CheckWritable());
  CAIRN_RETURN_IF_ERROR(CheckTrusted());
  Verdict verdict = CheckMutation(present.state, mutation);
  if (verdict.action == Action::kRefuse) return verdict.status;
  if (verdict.action == Action::kDuplicate) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(mutation.kind == MutationKind::kWrite ? CheckRoom(data.size() + kStateRecordBytes)
                                                              : CheckRoomToDelete(room_to_move_bytes_));
  CAIRN_RETURN_IF_ERROR(MakeAbsent(mutation.chunk, &present));

  CAIRN_ASSIGN_OR_RETURN(Record record, NewRecord(RecordType::kWrite, mutation.chunk, present));
  const uint64_t length = present.state.length;
  Edit edit(mutation.chunk, &record, this);
  Status made;
  switch (mutation.kind) {
    case MutationKind::kWrite:
      made = edit.Write(mutation.offset, data, request.checksums, length);
      break;
    case MutationKind::kTruncate:
      record.type = RecordType::kTruncate;
      made = edit.Truncate(mutation.offset, length);
      break;
    case MutationKind::kZero:
      record.type = RecordType::kZero;
      made = edit.Zero(mutation.offset, mutation.length, length);
      break;
  }
  if (made.code() == StatusCode::kCorrupt) {
    CAIRN_RETURN_IF_ERROR(MarkDamagedLocked(mutation.chunk, present, Damage::kBlocks));
    if (info != nullptr) info->corrupt = true;
  }
  CAIRN_RETURN_IF_ERROR(made);
  record.state = verdict.next;
  CAIRN_RETURN_IF_ERROR(Commit(&record, edit.payload()));
  defragmenter_->NoteWrite(mutation.chunk, length);
  if (info != nullptr) {
    CAIRN_ASSIGN_OR_RETURN(present, Load(mutation.chunk));
    *info = InfoOf(mutation.chunk, *present.entry);
  }
  return Status::Ok();
}

Result<std::optional<Record>> LogChunkStore::PrepareChange(ChunkId chunk, Unknown unknown, ReplicaInfo* info, const Check& check) {
  if (!chunk) return Status(StatusCode::kInvalidArgument, "chunk 0 does not exist");
  CAIRN_ASSIGN_OR_RETURN(Present present, Load(chunk));
  if (!present.visible && unknown == Unknown::kRefuse)
    return Status(StatusCode::kUnknownChunk, "chunk " + ToString(chunk) + " is not on this disk");
  if (present.visible && info != nullptr) *info = InfoOf(chunk, *present.entry);
  CAIRN_RETURN_IF_ERROR(CheckWritable());
  CAIRN_RETURN_IF_ERROR(CheckTrusted());
  const Verdict verdict = check(present.state);
  if (verdict.action == Action::kRefuse) return verdict.status;
  if (verdict.action == Action::kDuplicate && present.visible) return std::optional<Record>();
  if (verdict.next.accepted != Stamp{}) CAIRN_RETURN_IF_ERROR(MakeAbsent(chunk, &present));
  CAIRN_ASSIGN_OR_RETURN(Record record, NewRecord(RecordType::kState, chunk, present));
  SetNextState(present, verdict.next, &record);
  return std::optional<Record>(std::move(record));
}

Status LogChunkStore::ChangeState(ChunkId chunk, Unknown unknown, ReplicaInfo* info, const Check& check) {
  CAIRN_ASSIGN_OR_RETURN(const auto lock, LockUnlessHung());
  CAIRN_ASSIGN_OR_RETURN(std::optional<Record> record, PrepareChange(chunk, unknown, info, check));
  if (!record) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(Commit(&*record, {}));
  if (info != nullptr) {
    CAIRN_ASSIGN_OR_RETURN(const Present present, Load(chunk));
    *info = InfoOf(chunk, present.visible ? *present.entry : ChunkEntry{.state = present.state});
  }
  return Status::Ok();
}

Status LogChunkStore::Begin(ChunkId chunk, Epoch epoch, Stamp base, ReplicaInfo* info) {
  return ChangeState(chunk, Unknown::kCreate, info,
                     [&](const ReplicaState& state) { return CheckBegin(state, epoch, base); });
}

Status LogChunkStore::Fence(ChunkId chunk, Epoch epoch, ReplicaInfo* info) {
  // Also for a chunk that never arrived here: a begin of a lower epoch may still be on its way.
  return ChangeState(chunk, Unknown::kCreate, info,
                     [&](const ReplicaState& state) { return CheckFence(state, epoch); });
}

Status LogChunkStore::Seal(ChunkId chunk, Stamp stamp, ReplicaInfo* info) {
  return ChangeState(chunk, Unknown::kRefuse, info,
                     [&](const ReplicaState& state) { return CheckSeal(state, stamp); });
}

void LogChunkStore::SealAll(std::span<const wire::SealItem> items, std::span<wire::ReplicaItem> results) {
  for (; items.size() > kSealsTogether; items = items.subspan(kSealsTogether), results = results.subspan(kSealsTogether))
    SealAll(items.first(kSealsTogether), results.first(kSealsTogether));
  // A chunk that is named twice is looked at again when the first is done. Clients name them in ascending order.
  const auto ascending = [](const wire::SealItem& a, const wire::SealItem& b) { return a.chunk >= b.chunk; };
  if (const auto turn = std::adjacent_find(items.begin(), items.end(), ascending); turn != items.end()) {
    const auto before = static_cast<size_t>(turn - items.begin()) + 1;
    SealAll(items.first(before), results.first(before));
    return SealAll(items.subspan(before), results.subspan(before));
  }
  const auto lock = LockUnlessHung();
  if (!lock.ok()) {
    for (wire::ReplicaItem& result : results) result.status = lock.status();
    return;
  }
  std::vector<Record> records;
  std::vector<size_t> changed;
  for (size_t i = 0; i < items.size(); ++i) {
    Result<std::optional<Record>> record =
        PrepareChange(items[i].chunk, Unknown::kRefuse, &results[i].info,
                      [stamp = items[i].stamp](const ReplicaState& state) { return CheckSeal(state, stamp); });
    results[i].status = record.status();
    if (!record.ok() || !*record) continue;
    records.push_back(**std::move(record));
    changed.push_back(i);
  }
  if (records.empty()) return;
  const Status committed = CommitStates(records);
  for (size_t i : changed) {
    results[i].status = committed;
    if (const auto present = Load(items[i].chunk); present.ok() && present->entry) results[i].info = InfoOf(items[i].chunk, *present->entry);
  }
}

Status LogChunkStore::PrepareDelete(ChunkId chunk, Epoch epoch, ReplicaInfo* info) {
  MakeRoomToDelete();
  return ChangeState(chunk, Unknown::kCreate, info, [&](const ReplicaState& state) {
    const Verdict verdict = CheckPrepareDelete(state, epoch);
    if (verdict.action != Action::kApply) return verdict;
    const Status room = CheckRoomToDelete(room_to_move_bytes_);
    return room.ok() ? verdict : Verdict{.action = Action::kRefuse, .status = room};
  });
}

Status LogChunkStore::AbortDelete(ChunkId chunk, Epoch epoch, ReplicaInfo* info) {
  return ChangeState(chunk, Unknown::kCreate, info,
                     [&](const ReplicaState& state) { return CheckAbortDelete(state, epoch); });
}

Status LogChunkStore::Erase(ChunkId chunk, Epoch epoch, bool quarantine) {
  MakeRoomToDelete();
  CAIRN_ASSIGN_OR_RETURN(const auto lock, LockUnlessHung());
  CAIRN_RETURN_IF_ERROR(CheckWritable());
  CAIRN_ASSIGN_OR_RETURN(Present present, Load(chunk));
  if (!present.visible) return Status::Ok();  // done before
  const Verdict verdict = CheckErase(present.state, epoch);
  if (verdict.action == Action::kRefuse) return verdict.status;
  // Prepared deletes must leave room for the erasures, which are what makes something dead.
  CAIRN_RETURN_IF_ERROR(CheckRoomToDelete(room_to_move_bytes_ / 2));
  DropShadow(chunk);
  CAIRN_ASSIGN_OR_RETURN(Record record, NewRecord(RecordType::kErase, chunk, present));
  if (quarantine) {
    record.state.sync_base.reset();
    record.quarantine_until = env_->WallSeconds() + std::max<uint64_t>(options_.quarantine_seconds, 1);
  } else {
    record.state = verdict.next;
  }
  return Commit(&record, {});
}

Status LogChunkStore::MarkDamagedLocked(ChunkId chunk, const Present& present, Damage damage) {
  if (!present.visible || present.entry->damage >= damage) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(Record record, NewRecord(RecordType::kState, chunk, present));
  record.damage = damage;
  return Commit(&record, {});
}

Status LogChunkStore::MarkCorrupt(ChunkId chunk, uint64_t offset) {
  CAIRN_ASSIGN_OR_RETURN(const auto lock, LockUnlessHung());
  CAIRN_RETURN_IF_ERROR(CheckWritable());
  CAIRN_ASSIGN_OR_RETURN(const Present present, Load(chunk));
  if (!present.visible)
    return {StatusCode::kUnknownChunk, "chunk " + ToString(chunk) + " is not on this disk"};
  if (present.entry->damage == Damage::kNone) {
    CAIRN_LOG(Error, "{}: chunk {} is damaged at offset {}", options_.directory, ToString(chunk), offset);
  }
  return MarkDamagedLocked(chunk, present, Damage::kBlocks);
}

Status LogChunkStore::MarkOutvoted(ChunkId chunk) {
  CAIRN_ASSIGN_OR_RETURN(const auto lock, LockUnlessHung());
  CAIRN_RETURN_IF_ERROR(CheckWritable());
  CAIRN_ASSIGN_OR_RETURN(const Present present, Load(chunk));
  if (!present.visible)
    return {StatusCode::kUnknownChunk, "chunk " + ToString(chunk) + " is not on this disk"};
  CAIRN_LOG(Error, "{}: chunk {} differs from the majority of its replicas", options_.directory, ToString(chunk));
  return MarkDamagedLocked(chunk, present, Damage::kMissed);
}

Status LogChunkStore::TakeAsItIs(ChunkId chunk) {
  CAIRN_ASSIGN_OR_RETURN(const auto lock, LockUnlessHung());
  CAIRN_RETURN_IF_ERROR(CheckWritable());
  CAIRN_ASSIGN_OR_RETURN(const Present present, Load(chunk));
  if (!present.visible || present.entry->damage == Damage::kNone) return Status::Ok();
  CAIRN_LOG(Warning, "{}: chunk {} is damaged and is taken as it is, with zeros for bad blocks, as an operator decided", options_.directory, ToString(chunk));
  CAIRN_ASSIGN_OR_RETURN(Record record, NewRecord(RecordType::kMap, chunk, present));  // after which a rebuild misses nothing
  auto view = index_->Look(chunk, 0, UINT64_MAX);
  if (!view.ok()) return IndexError(view.status());
  std::vector<std::byte> bytes(kBlockBytes);
  for (const Extent& extent : view->extents) {
    uint64_t good_from = extent.block;
    for (uint64_t block = extent.block; block < extent.end_block(); ++block) {
      const Status read = ReadBlock(chunk, block, bytes).status();
      if (read.ok()) continue;
      if (read.code() != StatusCode::kCorrupt) return read;
      if (good_from < block) record.extents.push_back(extent.Slice(good_from, block));
      good_from = block + 1;
    }
    if (good_from < extent.end_block()) record.extents.push_back(extent.Slice(good_from, extent.end_block()));
  }
  record.damage = Damage::kNone;
  return Commit(&record, {});
}

}  // namespace cairn::chunkserver
