// Changes of replicas: each is checked by the rules, appended as one record and applied to the index.
#include <algorithm>

#include "chunkserver/store/changes.h"
#include "common/check.h"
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
constexpr uint64_t kStateRecordBytes = kRecordHeaderBytes;
// Others wait for the store's lock meanwhile.
constexpr size_t kSealsTogether = 128;

// Partial blocks get new checksums from the store, which would hide damage done while they were queued.
int64_t FirstBadPiece(const wire::MutateRequest& request, std::span<const std::byte> data) {
  const Mutation& write = request.mutation;
  const size_t head = std::min<size_t>(data.size(), -write.offset % kBlockBytes);
  const size_t tail = (data.size() - head) % kBlockBytes;
  const uint64_t first = write.offset / kBlockBytes;
  const size_t last = request.checksums.size() - 1;
  if (head != 0 && PieceChecksum(write.chunk, first, data.first(head)) != request.checksums[0]) return 0;
  if (tail != 0 && PieceChecksum(write.chunk, first + last, data.last(tail)) != request.checksums[last]) return static_cast<int64_t>(last);
  return -1;
}

}  // namespace

Status ValidateMutation(const wire::MutateRequest& request, std::span<const std::byte> data) {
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
      const int64_t bad = request.full_blocks_verified ? FirstBadPiece(request, data)
                                                       : FirstBadBlock(mutation.chunk, mutation.offset, data, request.checksums);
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

Status ReplicaChanges::TryMutate(const wire::MutateRequest& request, std::span<const std::byte> data, ReplicaInfo* info) {
  const Mutation& mutation = request.mutation;
  if (writer_.checkpoint_overdue()) CAIRN_RETURN_IF_ERROR(checkpointer_.Checkpoint());  // bounds the index's memory
  const WriteGuard lock(writer_, WriteGuard::kUnlessHung);
  CAIRN_RETURN_IF_ERROR(lock.status());
  CAIRN_ASSIGN_OR_RETURN(PresentReplica present, writer_.Load(mutation.chunk));
  if (present.visible && info != nullptr) *info = reader_.InfoOf(mutation.chunk, *present.entry);
  CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
  CAIRN_RETURN_IF_ERROR(directory_.CheckTrusted());
  Verdict verdict = CheckMutation(present.state, mutation);
  if (verdict.action == Action::kRefuse) return verdict.status;
  if (verdict.action == Action::kDuplicate) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(mutation.kind == MutationKind::kWrite ? admission_.CheckRoom(data.size() + kStateRecordBytes)
                                                              : admission_.CheckRoomToDelete(space_.room_to_move_bytes()));
  CAIRN_RETURN_IF_ERROR(writer_.MakeAbsent(mutation.chunk, &present));

  CAIRN_ASSIGN_OR_RETURN(Record record, writer_.NewRecord(RecordType::kWrite, mutation.chunk, present));
  const uint64_t length = present.state.length;
  Edit edit(mutation.chunk, &record, &reader_);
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
    CAIRN_RETURN_IF_ERROR(writer_.MarkDamagedLocked(mutation.chunk, present, Damage::kBlocks));
    if (info != nullptr) info->corrupt = true;
  }
  CAIRN_RETURN_IF_ERROR(made);
  record.state = verdict.next;
  CAIRN_RETURN_IF_ERROR(writer_.Commit(&record, edit.payload()));
  defragmenter_.NoteWrite(mutation.chunk, length);
  if (info != nullptr) {
    CAIRN_ASSIGN_OR_RETURN(present, writer_.Load(mutation.chunk));
    *info = reader_.InfoOf(mutation.chunk, *present.entry);
  }
  return Status::Ok();
}

Result<std::optional<Record>> ReplicaChanges::PrepareChange(ChunkId chunk, Unknown unknown, ReplicaInfo* info, const Check& check) {
  if (!chunk) return Status(StatusCode::kInvalidArgument, "chunk 0 does not exist");
  CAIRN_ASSIGN_OR_RETURN(PresentReplica present, writer_.Load(chunk));
  if (!present.visible && unknown == Unknown::kRefuse)
    return Status(StatusCode::kUnknownChunk, "chunk " + ToString(chunk) + " is not on this disk");
  if (present.visible && info != nullptr) *info = reader_.InfoOf(chunk, *present.entry);
  CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
  CAIRN_RETURN_IF_ERROR(directory_.CheckTrusted());
  const Verdict verdict = check(present.state);
  if (verdict.action == Action::kRefuse) return verdict.status;
  if (verdict.action == Action::kDuplicate && present.visible) return std::optional<Record>();
  if (verdict.next.accepted != Stamp{}) CAIRN_RETURN_IF_ERROR(writer_.MakeAbsent(chunk, &present));
  CAIRN_ASSIGN_OR_RETURN(Record record, writer_.NewRecord(RecordType::kState, chunk, present));
  writer_.SetNextState(present, verdict.next, &record);
  return std::optional<Record>(std::move(record));
}

Status ReplicaChanges::ChangeState(ChunkId chunk, Unknown unknown, ReplicaInfo* info, const Check& check) {
  const WriteGuard lock(writer_, WriteGuard::kUnlessHung);
  CAIRN_RETURN_IF_ERROR(lock.status());
  CAIRN_ASSIGN_OR_RETURN(std::optional<Record> record, PrepareChange(chunk, unknown, info, check));
  if (!record) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(writer_.Commit(&*record, {}));
  if (info != nullptr) {
    CAIRN_ASSIGN_OR_RETURN(const PresentReplica present, writer_.Load(chunk));
    *info = reader_.InfoOf(chunk, present.visible ? *present.entry : ChunkEntry{.state = present.state});
  }
  return Status::Ok();
}

Status ReplicaChanges::Begin(ChunkId chunk, Epoch epoch, Stamp base, ReplicaInfo* info) {
  return ChangeState(chunk, Unknown::kCreate, info,
                     [&](const ReplicaState& state) { return CheckBegin(state, epoch, base); });
}

Status ReplicaChanges::Fence(ChunkId chunk, Epoch epoch, ReplicaInfo* info) {
  // Also for a chunk that never arrived here: a begin of a lower epoch may still be on its way.
  return ChangeState(chunk, Unknown::kCreate, info,
                     [&](const ReplicaState& state) { return CheckFence(state, epoch); });
}

Status ReplicaChanges::Seal(ChunkId chunk, Stamp stamp, ReplicaInfo* info) {
  return ChangeState(chunk, Unknown::kRefuse, info,
                     [&](const ReplicaState& state) { return CheckSeal(state, stamp); });
}

void ReplicaChanges::SealAll(std::span<const wire::SealItem> items, std::span<wire::ReplicaItem> results) {
  for (; items.size() > kSealsTogether; items = items.subspan(kSealsTogether), results = results.subspan(kSealsTogether))
    SealAll(items.first(kSealsTogether), results.first(kSealsTogether));
  // A chunk that is named twice is looked at again when the first is done. Clients name them in ascending order.
  const auto ascending = [](const wire::SealItem& a, const wire::SealItem& b) { return a.chunk >= b.chunk; };
  if (const auto turn = std::adjacent_find(items.begin(), items.end(), ascending); turn != items.end()) {
    const auto before = static_cast<size_t>(turn - items.begin()) + 1;
    SealAll(items.first(before), results.first(before));
    return SealAll(items.subspan(before), results.subspan(before));
  }
  const WriteGuard lock(writer_, WriteGuard::kUnlessHung);
  if (!lock.status().ok()) {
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
  const Status committed = writer_.CommitStates(records);
  for (size_t i : changed) {
    results[i].status = committed;
    if (const auto present = writer_.Load(items[i].chunk); present.ok() && present->entry) results[i].info = reader_.InfoOf(items[i].chunk, *present->entry);
  }
}

Status ReplicaChanges::PrepareDelete(ChunkId chunk, Epoch epoch, ReplicaInfo* info) {
  admission_.MakeRoomToDelete();
  return ChangeState(chunk, Unknown::kCreate, info, [&](const ReplicaState& state) CAIRN_REQUIRES(write_lock) {
    const Verdict verdict = CheckPrepareDelete(state, epoch);
    if (verdict.action != Action::kApply) return verdict;
    const Status room = admission_.CheckRoomToDelete(space_.room_to_move_bytes());
    return room.ok() ? verdict : Verdict{.action = Action::kRefuse, .status = room};
  });
}

Status ReplicaChanges::AbortDelete(ChunkId chunk, Epoch epoch, ReplicaInfo* info) {
  return ChangeState(chunk, Unknown::kCreate, info,
                     [&](const ReplicaState& state) { return CheckAbortDelete(state, epoch); });
}

Status ReplicaChanges::Erase(ChunkId chunk, Epoch epoch, bool quarantine) {
  admission_.MakeRoomToDelete();
  const WriteGuard lock(writer_, WriteGuard::kUnlessHung);
  CAIRN_RETURN_IF_ERROR(lock.status());
  CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
  CAIRN_ASSIGN_OR_RETURN(PresentReplica present, writer_.Load(chunk));
  if (!present.visible) return Status::Ok();  // done before
  const Verdict verdict = CheckErase(present.state, epoch);
  if (verdict.action == Action::kRefuse) return verdict.status;
  // Prepared deletes must leave room for the erasures, which are what makes something dead.
  CAIRN_RETURN_IF_ERROR(admission_.CheckRoomToDelete(space_.room_to_move_bytes() / 2));
  syncs_.DropShadow(chunk);
  CAIRN_ASSIGN_OR_RETURN(Record record, writer_.NewRecord(RecordType::kErase, chunk, present));
  if (quarantine) {
    record.state.sync_base.reset();
    record.quarantine_until = env_->WallSeconds() + std::max<uint64_t>(options_.quarantine_seconds, 1);
  } else {
    record.state = verdict.next;
  }
  return writer_.Commit(&record, {});
}

Status ReplicaChanges::MarkCorrupt(ChunkId chunk, uint64_t offset) {
  const WriteGuard lock(writer_, WriteGuard::kUnlessHung);
  CAIRN_RETURN_IF_ERROR(lock.status());
  if (!directory_.health().read_only()) CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
  CAIRN_ASSIGN_OR_RETURN(const PresentReplica present, writer_.Load(chunk));
  if (!present.visible)
    return {StatusCode::kUnknownChunk, "chunk " + ToString(chunk) + " is not on this disk"};
  if (present.entry->damage == Damage::kNone) {
    CAIRN_LOG(Error, "{}: chunk {} is damaged at offset {}", options_.directory, ToString(chunk), offset);
  }
  return writer_.MarkDamagedLocked(chunk, present, Damage::kBlocks);
}

Status ReplicaChanges::MarkOutvoted(ChunkId chunk) {
  const WriteGuard lock(writer_, WriteGuard::kUnlessHung);
  CAIRN_RETURN_IF_ERROR(lock.status());
  CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
  CAIRN_ASSIGN_OR_RETURN(const PresentReplica present, writer_.Load(chunk));
  if (!present.visible)
    return {StatusCode::kUnknownChunk, "chunk " + ToString(chunk) + " is not on this disk"};
  CAIRN_LOG(Error, "{}: chunk {} differs from the majority of its replicas", options_.directory, ToString(chunk));
  return writer_.MarkDamagedLocked(chunk, present, Damage::kMissed);
}

Status ReplicaChanges::TakeAsItIs(ChunkId chunk) {
  const WriteGuard lock(writer_, WriteGuard::kUnlessHung);
  CAIRN_RETURN_IF_ERROR(lock.status());
  CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
  CAIRN_ASSIGN_OR_RETURN(const PresentReplica present, writer_.Load(chunk));
  if (!present.visible || present.entry->damage == Damage::kNone) return Status::Ok();
  CAIRN_LOG(Warning, "{}: chunk {} is damaged and is taken as it is, with zeros for bad blocks, as an operator decided", options_.directory, ToString(chunk));
  CAIRN_ASSIGN_OR_RETURN(Record record, writer_.NewRecord(RecordType::kMap, chunk, present));  // after which a rebuild misses nothing
  auto view = index_->Look(chunk, 0, UINT64_MAX);
  if (!view.ok()) return directory_.IndexError(view.status());
  std::vector<std::byte> bytes(kBlockBytes);
  for (const Extent& extent : view->extents) {
    uint64_t good_from = extent.block;
    for (uint64_t block = extent.block; block < extent.end_block(); ++block) {
      const Status read = reader_.ReadBlock(chunk, block, bytes).status();
      if (read.ok()) continue;
      if (read.code() != StatusCode::kCorrupt) return read;
      if (good_from < block) record.extents.push_back(extent.Slice(good_from, block));
      good_from = block + 1;
    }
    if (good_from < extent.end_block()) record.extents.push_back(extent.Slice(good_from, extent.end_block()));
  }
  record.damage = Damage::kNone;
  return writer_.Commit(&record, {});
}

}  // namespace cairn::chunkserver
