// Bringing a replica to exactly the base of a sync: the shadow collects what differs, one record swaps it in.
//
// Shadow data lies in segments like any other, but nothing refers to it until the swap: a kMap record that
// names every extent of the chunk and carries the new stamp. Before that record is whole on disk the old
// replica is, after it the new one.
#include <algorithm>
#include <array>
#include <cstring>

#include "chunkserver/store/shared_blocks.h"
#include "chunkserver/store/syncs.h"
#include "common/check.h"

namespace cairn::chunkserver {
namespace {

using replication::Action;
using replication::ReplicaInfo;
using replication::Verdict;

// Of the content. Unlike the stamp it outlasts a new configuration, and unlike the extents, compaction.
uint32_t Fingerprint(const std::vector<Extent>& extents) {
  std::vector<uint32_t> checksums;
  for (const Extent& extent : extents) checksums.insert(checksums.end(), extent.checksums.begin(), extent.checksums.end());
  return Crc32c(std::as_bytes(std::span(checksums)));
}

bool MayLend(ChunkId lender, const std::optional<ChunkEntry>& entry, ChunkId family) {
  return entry && entry->quarantine_until == 0 && entry->damage == Damage::kNone &&
         (entry->lineage.family ? entry->lineage.family : lender) == family;
}

Status LenderChanged(ChunkId lender) {
  return {StatusCode::kStaleReplica, "chunk " + ToString(lender) + ", whose blocks were to be shared, has changed or is damaged"};
}

std::span<const std::byte> BlockIn(std::span<const std::byte> data, size_t index) {
  const auto rest = data.subspan(std::min(data.size(), index * kBlockBytes));
  return rest.first(std::min<size_t>(rest.size(), kBlockBytes));
}

bool BeginsWith(std::span<const std::byte> data, std::span<const std::byte> block) {
  return data.size() >= block.size() && std::memcmp(data.data(), block.data(), block.size()) == 0;
}

// Removes blocks [begin, end) from disjoint extents.
void Clear(std::map<uint64_t, Extent>* extents, uint64_t begin, uint64_t end) {
  auto it = extents->upper_bound(begin);
  if (it != extents->begin()) --it;
  while (it != extents->end() && it->first < end) {
    if (it->second.end_block() <= begin) {
      ++it;
      continue;
    }
    const Extent whole = std::move(it->second);
    it = extents->erase(it);
    if (whole.block < begin) (*extents)[whole.block] = whole.Slice(whole.block, begin);
    if (whole.end_block() > end) (*extents)[end] = whole.Slice(end, whole.end_block());
  }
}

}  // namespace

Status ValidateSyncData(ChunkId chunk, uint64_t offset, std::span<const std::byte> data, std::span<const uint32_t> checksums) {
  const uint64_t first = offset / kBlockBytes;
  if (offset % kBlockBytes != 0 || data.empty() || data.size() > wire::kMaxTransferBytes ||
      offset > UINT64_MAX / 2 || checksums.size() != BlocksTouched(offset, data.size())) {
    return {StatusCode::kInvalidArgument, "sync data of chunk " + ToString(chunk) + " at " +
                                              std::to_string(offset) + ": " + std::to_string(data.size()) +
                                              " bytes, " + std::to_string(checksums.size()) + " checksums"};
  }
  for (size_t i = 0; i < checksums.size(); ++i) {
    const auto rest = data.subspan(i * kBlockBytes);
    if (BlockChecksum(chunk, first + i, rest.first(std::min<size_t>(rest.size(), kBlockBytes))) !=
        checksums[i]) {
      return {StatusCode::kCorrupt, "sync data of chunk " + ToString(chunk) + ": block " +
                                        std::to_string(first + i) +
                                        " arrived damaged (its checksum does not match)"};
    }
  }
  return Status::Ok();
}

Status ReplicaSyncs::SyncStart(ChunkId chunk, Epoch epoch, Stamp base, uint64_t length) {
  if (!chunk) return {StatusCode::kInvalidArgument, "chunk 0 does not exist"};
  const WriteGuard lock(writer_, WriteGuard::kUnlessHung);
  CAIRN_RETURN_IF_ERROR(lock.status());
  CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
  CAIRN_ASSIGN_OR_RETURN(PresentReplica present, writer_.Load(chunk));
  const Verdict verdict = CheckSyncStart(present.state, epoch, base);
  if (verdict.action == Action::kRefuse) return verdict.status;
  // An obviously full disk refuses a new replica before anything is copied.
  if (present.state.accepted == Stamp{} && admission_.reclaimable_bytes() <= length) CAIRN_RETURN_IF_ERROR(admission_.CheckRoom(length / 16));
  DropShadow(chunk);
  if (verdict.action == Action::kApply) {
    CAIRN_ASSIGN_OR_RETURN(Record record, writer_.NewRecord(RecordType::kState, chunk, present));
    writer_.SetNextState(present, verdict.next, &record);
    CAIRN_RETURN_IF_ERROR(writer_.Commit(&record, {}));
  }
  Shadow& shadow = shadows_[chunk];
  shadow.generation = next_generation_++;
  shadow.base = base;
  shadow.length = length;
  return Status::Ok();
}

Status ReplicaSyncs::SyncAdvance(ChunkId chunk, Epoch epoch, Stamp base, uint64_t length) {
  const WriteGuard lock(writer_, WriteGuard::kUnlessHung);
  CAIRN_RETURN_IF_ERROR(lock.status());
  CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
  CAIRN_ASSIGN_OR_RETURN(const PresentReplica present, writer_.Load(chunk));
  if (!shadows_.contains(chunk) || present.state.sync_base != shadows_.at(chunk).base)
    return {StatusCode::kFailedPrecondition, "no sync of chunk " + ToString(chunk) + " is running here: start it again"};
  const Verdict verdict = CheckSyncStart(present.state, epoch, base);
  if (verdict.action == Action::kRefuse) return verdict.status;
  CAIRN_ASSIGN_OR_RETURN(Record record, writer_.NewRecord(RecordType::kState, chunk, present));
  writer_.SetNextState(present, verdict.next, &record);
  CAIRN_RETURN_IF_ERROR(writer_.Commit(&record, {}));
  Shadow& shadow = shadows_.at(chunk);
  if (length != shadow.length) Clear(&shadow.extents, length / kBlockBytes, UINT64_MAX);
  shadow.base = base;
  shadow.length = length;
  shadow.advanced = true;
  return Status::Ok();
}

Status ReplicaSyncs::SyncPrepare(ChunkId chunk, const SyncPlan& plan) {
  if (writer_.checkpoint_overdue()) CAIRN_RETURN_IF_ERROR(checkpointer_.Checkpoint());
  const WriteGuard lock(writer_, WriteGuard::kUnlessHung);
  CAIRN_RETURN_IF_ERROR(lock.status());
  const auto found = shadows_.find(chunk);
  if (found == shadows_.end() || !found->second.extents.empty())
    return {StatusCode::kFailedPrecondition, "no sync of chunk " + ToString(chunk) + " is beginning here: start it again"};
  if (plan.lineage != replication::Lineage{}) CAIRN_RETURN_IF_ERROR(directory_.RequireSharingFormat());
  if (plan.lender) {
    const auto view = index_->Survey(plan.lender, {0, kAllBlocks});
    if (!view.ok()) return directory_.IndexError(view.status());
    if (plan.lender == chunk || !MayLend(plan.lender, view->entry, plan.lineage.family) || view->entry->state.accepted != plan.lender_stamp)
      return LenderChanged(plan.lender);
    found->second.lender_fingerprint = Fingerprint(view->extents);
  }
  found->second.plan = plan;
  return Status::Ok();
}

Result<std::optional<ReadData>> ReplicaSyncs::ReadLender(ChunkId chunk, uint64_t offset, size_t length) {
  WriteGuard lock(writer_, WriteGuard::kUnlessHung);
  CAIRN_RETURN_IF_ERROR(lock.status());
  const ChunkId lender = shadows_.contains(chunk) && !shadows_.at(chunk).advanced ? shadows_.at(chunk).plan.lender : ChunkId{};
  lock.unlock();
  if (!lender) return std::optional<ReadData>();
  auto read = reader_.ReadAside({lender, Stamp{}, /*exact=*/false, offset, static_cast<uint32_t>(length)});
  return read.ok() ? std::optional(*std::move(read)) : std::nullopt;
}

Status ReplicaSyncs::TrySyncWrite(ChunkId chunk, uint64_t offset, std::span<const std::byte> data,
                                  std::span<const uint32_t> checksums) {
  CAIRN_ASSIGN_OR_RETURN(const std::optional<ReadData> lent, ReadLender(chunk, offset, data.size()));
  if (writer_.checkpoint_overdue()) CAIRN_RETURN_IF_ERROR(checkpointer_.Checkpoint());
  const WriteGuard lock(writer_, WriteGuard::kUnlessHung);
  CAIRN_RETURN_IF_ERROR(lock.status());
  CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
  const auto found = shadows_.find(chunk);
  if (found == shadows_.end()) {
    return {StatusCode::kFailedPrecondition,
            "no sync of chunk " + ToString(chunk) + " is running here: start it again"};
  }
  Shadow& shadow = found->second;
  const uint64_t end = offset + data.size();
  if (end > shadow.length || (end % kBlockBytes != 0 && end != shadow.length)) {
    return {StatusCode::kInvalidArgument,
            "sync data of chunk " + ToString(chunk) + " ends at " + std::to_string(end) +
                ", which is neither a block's end nor the length " + std::to_string(shadow.length)};
  }
  CAIRN_ASSIGN_OR_RETURN(const PresentReplica present, writer_.Load(chunk));
  CAIRN_RETURN_IF_ERROR(admission_.CheckRoomToSync(present, data.size() + kRecordHeaderBytes));
  CAIRN_ASSIGN_OR_RETURN(Record record, writer_.NewRecord(RecordType::kShadow, chunk, present));
  static constexpr std::array<std::byte, kBlockBytes> kHole{};
  for (uint32_t i = 0; i < checksums.size(); ++i) {
    const uint64_t number = offset / kBlockBytes + i;
    const auto block = BlockIn(data, i);
    if (shadow.plan.zeros_are_holes && BeginsWith(kHole, block)) {
      shadow.holes.push_back({number, number + 1});
    } else if (!lent || !BeginsWith(BlockIn(lent->data.bytes, i), block)) {
      AppendBlock({number, static_cast<uint32_t>(block.size()), {0, i * kBlockBytes}, {checksums[i]}}, &record.extents);
    }
  }
  std::vector<std::span<const std::byte>> payload;
  for (const Extent& extent : record.extents) payload.push_back(data.subspan(extent.at.offset, extent.bytes));
  if (!payload.empty()) CAIRN_RETURN_IF_ERROR(writer_.Commit(&record, payload));

  Clear(&shadow.extents, offset / kBlockBytes, BlocksTouched(0, end));
  for (const Extent& placed : record.extents) {
    shadow.segments[placed.at.segment] += placed.bytes;
    shadow.extents[placed.block] = placed;
  }
  return Status::Ok();
}

// The extents are taken in the same hold of the lock as the map is written: nothing pins them.
Result<std::vector<Extent>> ReplicaSyncs::Borrow(const Shadow& shadow, Record* map) {
  const ChunkId lender = shadow.plan.lender;
  auto view = index_->Survey(lender, {0, kAllBlocks});
  if (!view.ok()) return directory_.IndexError(view.status());
  if (!MayLend(lender, view->entry, map->lineage.family) || view->entry->state.accepted.seq != shadow.plan.lender_stamp.seq ||
      Fingerprint(view->extents) != shadow.lender_fingerprint)
    return LenderChanged(lender);
  if (!view->entry->lineage.family) {
    Record joins = StateOf(lender, *view->entry);
    joins.type = RecordType::kMap;
    joins.extents = view->extents;
    joins.lineage = view->entry->lineage;
    joins.lineage.family = lender;
    CAIRN_RETURN_IF_ERROR(writer_.Commit(&joins, {}));
  }
  if (directory_.options().rules.Hold(StoreRule::kForksInheritSegments))
    map->first_segment = std::min(map->first_segment, view->entry->first_segment);
  for (Extent& extent : view->extents) ConvertChecksums(lender, map->chunk, extent.block, extent.checksums);
  return std::move(view->extents);
}

Result<std::vector<Extent>> ReplicaSyncs::SwappedMap(ChunkId chunk, const Shadow& shadow,
                                                     const PresentReplica& present, std::vector<Extent> view) {
  const uint64_t end_block = BlocksTouched(0, shadow.length);
  std::map<uint64_t, Extent> extents;
  for (Extent& extent : view) extents[extent.block] = std::move(extent);
  for (const BlockRange& hole : shadow.holes) Clear(&extents, hole.begin, hole.end);
  Clear(&extents, end_block, UINT64_MAX);
  for (const auto& [block, extent] : shadow.extents) {
    Clear(&extents, block, extent.end_block());
    extents[block] = extent;
  }
  // What stays of the old last block must be zeros behind the new length.
  const auto tail = static_cast<uint32_t>(shadow.length % kBlockBytes);
  if (tail != 0 && !extents.empty()) {
    const Extent& last = extents.rbegin()->second;
    if (last.end_block() == end_block && last.Slice(end_block - 1, end_block).bytes > tail) {
      std::array<std::byte, kBlockBytes> bytes{};
      CAIRN_RETURN_IF_ERROR(reader_.ReadBlock(shadow.plan.lender ? shadow.plan.lender : chunk, end_block - 1, bytes).status());
      const std::span<const std::byte> payload[] = {std::span(bytes).first(tail)};
      CAIRN_ASSIGN_OR_RETURN(Record record, writer_.NewRecord(RecordType::kShadow, chunk, present));
      record.extents.push_back({end_block - 1, tail, {}, {BlockChecksum(chunk, end_block - 1, payload[0])}});
      CAIRN_RETURN_IF_ERROR(writer_.Commit(&record, payload));
      Clear(&extents, end_block - 1, end_block);
      extents[end_block - 1] = record.extents.front();
    }
  }
  std::vector<Extent> map;
  map.reserve(extents.size());
  for (auto& [block, extent] : extents) map.push_back(std::move(extent));
  return map;
}

Status ReplicaSyncs::SyncFinish(ChunkId chunk, Stamp base, ReplicaInfo* info) {
  uint64_t generation = 0;
  {
    const WriteGuard lock(writer_, WriteGuard::kUnlessHung);
    CAIRN_RETURN_IF_ERROR(lock.status());
    const auto found = shadows_.find(chunk);
    if (found == shadows_.end()) {
      CAIRN_ASSIGN_OR_RETURN(const PresentReplica present, writer_.Load(chunk));
      // A repeat of a finish that was done is answered as done.
      if (present.visible && !present.state.sync_base && present.state.accepted == base) {
        if (info != nullptr) *info = reader_.InfoOf(chunk, *present.entry);
        return Status::Ok();
      }
      return {StatusCode::kFailedPrecondition,
              "no sync of chunk " + ToString(chunk) + " is running here: start it again"};
    }
    generation = found->second.generation;
  }
  CAIRN_RETURN_IF_ERROR(log_->Sync(SyncPoint::kShadow));  // the bulk of it without holding up changes
  CAIRN_RETURN_IF_ERROR(SwapIn(chunk, base, generation));
  CAIRN_RETURN_IF_ERROR(log_->Sync(SyncPoint::kShadow));
  return info == nullptr ? Status::Ok() : reader_.Query(chunk, info);
}

// Safe without a data sync before it: replay stops at a torn shadow record, and never reaches the map behind it.
Status ReplicaSyncs::SyncInstall(ChunkId chunk, Stamp base) { return SwapIn(chunk, base, std::nullopt); }

Status ReplicaSyncs::SwapIn(ChunkId chunk, Stamp base, std::optional<uint64_t> generation) {
  const WriteGuard lock(writer_, WriteGuard::kUnlessHung);
  CAIRN_RETURN_IF_ERROR(lock.status());
  CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
  const auto found = shadows_.find(chunk);
  if (found == shadows_.end() || (generation && found->second.generation != *generation)) {
    return {StatusCode::kFailedPrecondition,
            "the sync of chunk " + ToString(chunk) + " was replaced by a newer one"};
  }
  CAIRN_ASSIGN_OR_RETURN(PresentReplica present, writer_.Load(chunk));
  const Verdict verdict = CheckSyncFinish(present.state, base, found->second.length);
  if (verdict.action == Action::kRefuse) {
    if (found->second.base == base) DropShadow(chunk);  // its segments could not be given back
    return verdict.status;
  }
  if (found->second.base != base) {
    return {StatusCode::kFailedPrecondition,
            "the sync of chunk " + ToString(chunk) + " that is running leads to " +
                ToString(found->second.base) + ", not to " + ToString(base)};
  }
  if (verdict.action == Action::kApply) {
    CAIRN_RETURN_IF_ERROR(writer_.MakeAbsent(chunk, &present));
    CAIRN_ASSIGN_OR_RETURN(Record record, writer_.NewRecord(RecordType::kMap, chunk, present));
    const Shadow& shadow = found->second;
    // A replica never leaves its family, whatever restored metadata says: its relatives' blocks would be freed under it.
    record.lineage = present.entry && present.entry->lineage.family ? present.entry->lineage : shadow.plan.lineage;
    auto view = index_->Look(chunk, 0, BlocksTouched(0, shadow.length));
    if (!view.ok()) return directory_.IndexError(view.status());
    if (shadow.plan.lender) {
      CAIRN_ASSIGN_OR_RETURN(view->extents, Borrow(shadow, &record));
    }
    CAIRN_ASSIGN_OR_RETURN(record.extents, SwappedMap(chunk, shadow, present, std::move(view->extents)));
    record.state = verdict.next;
    record.damage = Damage::kNone;
    CAIRN_RETURN_IF_ERROR(writer_.Commit(&record, {}));
    defragmenter_.NoteWrite(chunk, present.state.length);
  }
  DropShadow(chunk);
  return Status::Ok();
}

void ReplicaSyncs::SyncAbandon(ChunkId chunk) {
  const WriteGuard lock(writer_);
  DropShadow(chunk);
}

void ReplicaSyncs::DropShadow(ChunkId chunk) {
  shadows_.erase(chunk);  // its bytes are dead: nothing in the index refers to them
}

std::set<uint32_t> ReplicaSyncs::PinnedSegments() const {
  std::set<uint32_t> pinned;
  for (const auto& [chunk, shadow] : shadows_) {
    for (const auto& [number, bytes] : shadow.segments) pinned.insert(number);
  }
  return pinned;
}

}  // namespace cairn::chunkserver
