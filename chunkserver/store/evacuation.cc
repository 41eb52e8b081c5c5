// Emptying one segment for reclaim.cc: what lives in it is moved, what only its records say is said again.
// Defragmenting moves blocks by the same records.
#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "chunkserver/store/evacuation.h"
#include "common/check.h"
#include "common/log.h"

namespace cairn::chunkserver {
namespace {

constexpr uint64_t kMinAlignedMove = 768ull << 10;
constexpr uint64_t kMoveMargin = 64 << 10;
constexpr uint64_t kMoveTogetherBytes = 256ull << 10;  // changes wait meanwhile
constexpr uint64_t kMovePartBytes = 1ull << 20;

bool Continues(const Extent& extent, const Extent& next) {
  return extent.end_block() == next.block && extent.bytes % kBlockBytes == 0;
}

}  // namespace

void Evacuator::ReportDamageTo(DamageSink report) {
  const CheckpointGuard lock(checkpointer_);
  report_damage_ = std::move(report);
}

Status Evacuator::Evacuate(uint32_t number, ReclaimPace& pace) {
  CAIRN_RETURN_IF_ERROR(EvacuateFamilies(number, pace));
  CAIRN_RETURN_IF_ERROR(EvacuateRecords(number, pace));
  return EvacuateFamilies(number, pace);  // of forks that were made meanwhile
}

Status Evacuator::EvacuateFamilies(uint32_t number, ReclaimPace& pace) {
  if (index_->segments().Get(number).bytes == 0) return Status::Ok();
  const auto families = index_->families().In(number);
  if (!families.ok()) return directory_.IndexError(families.status());
  for (const ChunkId family : *families) {
    auto shared = SharedBlocks::Collect(*index_, family, number);  // a block that this misses keeps the segment
    if (!shared.ok()) return directory_.IndexError(shared.status());
    if (shared->by_offset().empty()) continue;
    {
      // To stop between two members would leave the blocks in both places.
      const WriteGuard lock(writer_);
      CAIRN_RETURN_IF_ERROR(CheckRoomToMove(shared->cost_bytes()));
    }
    std::vector<Extent> part;
    uint64_t bytes = 0;
    for (const auto& [offset, block] : shared->by_offset()) {
      AppendBlock({block.number, block.bytes, {number, offset}, {block.checksum}}, &part);
      bytes += block.bytes;
      if (bytes < kMovePartBytes && offset != shared->by_offset().rbegin()->first) continue;
      CAIRN_RETURN_IF_ERROR(MoveShared(family, std::exchange(part, {}), &*shared));
      bytes = 0;
      pace.RestFromMoving();
    }
    CAIRN_RETURN_IF_ERROR(RemapMembers(family, *shared));
  }
  return Status::Ok();
}

Status Evacuator::MoveShared(ChunkId family, std::vector<Extent> extents, SharedBlocks* shared) {
  std::vector<std::byte> data;
  std::vector<Extent> readable;
  for (Extent& extent : extents) {
    std::vector<std::byte> bytes(extent.bytes);
    const Status status = log_->Read(extent.at, bytes);
    if (status.code() == StatusCode::kUnavailable) return status;
    const bool read = status.ok();
    for (uint32_t skip = 0; skip < extent.bytes; skip += kBlockBytes) {
      SharedBlocks::Block& block = shared->by_offset().at(extent.at.offset + skip);
      block.damaged = !read || BlockChecksum(family, block.number, std::span(bytes).subspan(skip, block.bytes)) != block.checksum;
    }
    if (!read) continue;
    data.insert(data.end(), bytes.begin(), bytes.end());
    readable.push_back(std::move(extent));
  }
  const WriteGuard lock(writer_);
  CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
  const auto now = index_->families().Find(family);
  if (!now.ok()) return directory_.IndexError(now.status());
  if (now->members.empty() || readable.empty()) return Status::Ok();
  const ChunkId writer = now->members.front();  // every record is of some chunk
  CAIRN_ASSIGN_OR_RETURN(const PresentReplica present, writer_.Load(writer));
  Record shadow = StateOf(writer, present.entry.value());
  shadow.type = RecordType::kShadow;
  shadow.extents = readable;
  for (Extent& extent : shadow.extents) ConvertChecksums(family, writer, extent.block, extent.checksums);
  const std::span<const std::byte> payload[] = {data};
  CAIRN_RETURN_IF_ERROR(CommitMove(&shadow, payload));
  for (size_t i = 0; i < readable.size(); ++i) {
    for (uint32_t skip = 0; skip < readable[i].bytes; skip += kBlockBytes)
      shared->by_offset().at(readable[i].at.offset + skip).moved_to = LogPosition::Unpack(shadow.extents[i].at.Pack() + skip);
  }
  return Status::Ok();
}

Status Evacuator::RemapMembers(ChunkId family, const SharedBlocks& shared) {
  for (std::set<ChunkId> done;;) {
    if (writer_.checkpoint_overdue()) CAIRN_RETURN_IF_ERROR(checkpointer_.CheckpointLocked());
    const WriteGuard lock(writer_);
    CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
    const auto now = index_->families().Find(family);  // one that is still to do may have been forked
    if (!now.ok()) return directory_.IndexError(now.status());
    const auto member = std::ranges::find_if(now->members, [&](ChunkId chunk) { return !done.contains(chunk); });
    if (member == now->members.end()) return Status::Ok();
    done.insert(*member);
    const auto view = index_->Survey(*member, {0, kAllBlocks});
    if (!view.ok()) return directory_.IndexError(view.status());
    std::vector<uint64_t> damaged;
    Record map = StateOf(*member, view->entry.value());
    map.type = RecordType::kMap;
    map.extents = shared.Remap(view->extents, &damaged);
    if (!damaged.empty()) {
      CAIRN_LOG(Error, "{}: block {} of chunk {} is damaged", options_.directory, damaged.front(), ToString(*member));
      if (report_damage_) report_damage_(*member, damaged.front() * kBlockBytes, kBlockBytes, "a block cannot be read, or does not match its checksum");
      map.damage = std::max(map.damage, Damage::kBlocks);
    }
    if (map.extents != view->extents || map.damage != view->entry->damage) CAIRN_RETURN_IF_ERROR(writer_.Commit(&map, {}));
  }
}

Status Evacuator::EvacuateRecords(uint32_t number, ReclaimPace& pace) {
  CAIRN_ASSIGN_OR_RETURN(const auto file, log_->File(number));
  CAIRN_ASSIGN_OR_RETURN(const uint64_t size, file->Size());
  SegmentScanner scanner(file, 0, size);
  // Small writes of one chunk are moved together, as one record.
  std::map<ChunkId, Written> waiting;
  uint64_t waiting_bytes = 0;
  const auto move_waiting = [&]() CAIRN_REQUIRES(checkpoint_lock) {
    for (const auto& [chunk, written] : waiting) {
      CAIRN_RETURN_IF_ERROR(EvacuateWritten(chunk, written));
      pace.RestFromMoving();
    }
    waiting.clear();
    waiting_bytes = 0;
    return Status::Ok();
  };
  for (;;) {
    while (const auto item = scanner.Next()) {
      const Record& record = item->record;
      const bool only_adds = record.payload_bytes != 0 && record.drop_begin >= record.drop_end;
      if (only_adds) {
        if (waiting_bytes + record.payload_bytes > kMoveTogetherBytes) CAIRN_RETURN_IF_ERROR(move_waiting());
        Written& written = waiting[record.chunk];
        written.extents.insert(written.extents.end(), record.extents.begin(), record.extents.end());
        written.records.push_back(item->begin);
        waiting_bytes += record.payload_bytes;
        continue;
      }
      if (const auto before = waiting.find(record.chunk); before != waiting.end()) {
        CAIRN_RETURN_IF_ERROR(EvacuateWritten(record.chunk, before->second));
        waiting.erase(before);
      }
      CAIRN_RETURN_IF_ERROR(EvacuateRecord(record, item->begin));
      pace.RestFromMoving();
    }
    if (scanner.bad().ok()) return move_waiting();
    if (losses_.TruncationIsRecorded(number)) return move_waiting();  // its replicas have newer maps
    // What a damaged head said is in the index; what lies behind it is found again.
    CAIRN_LOG(Error, "{}: {} is damaged at offset {}: {}", options_.directory, file->path(), scanner.offset(),
              scanner.bad().message());
    planner_.NoteDamaged(number);
    if (!scanner.SkipToNextRecord()) return move_waiting();
  }
}

Status Evacuator::EvacuateRecord(const Record& record, LogPosition begin) {
  if (record.type == RecordType::kSegmentHeader) return Status::Ok();
  LiveBytes live;
  if (record.payload_bytes != 0) {
    CAIRN_ASSIGN_OR_RETURN(live, ReadLive(record.chunk, record.extents));
  }
  const WriteGuard lock(writer_);
  CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
  if (record.type == RecordType::kEpochFloor) {
    if (record.state.promised != index_->epoch_floor()) return Status::Ok();
    Record again;
    again.type = RecordType::kEpochFloor;
    again.state.promised = record.state.promised;
    return SayAgain(&again);
  }
  auto entry = index_->Find(record.chunk);
  if (!entry.ok()) return directory_.IndexError(entry.status());
  if (!*entry) return record.type == RecordType::kErase ? CarryErase(record, begin) : Status::Ok();

  CAIRN_RETURN_IF_ERROR(MoveLive(record.chunk, live));
  entry = index_->Find(record.chunk);
  if (!entry.ok()) return directory_.IndexError(entry.status());
  const ChunkEntry& now = **entry;
  const bool drops = record.drop_begin < record.drop_end || record.type == RecordType::kMap ||
                     record.type == RecordType::kErase;
  const bool carries_drop = drops && begin >= now.map_at;
  if (!carries_drop && now.last_begin != begin) return Status::Ok();
  Record again = StateOf(record.chunk, now);
  if (carries_drop) {
    again.type = RecordType::kMap;
    auto view = index_->Look(record.chunk, 0, UINT64_MAX);
    if (!view.ok()) return directory_.IndexError(view.status());
    again.extents = std::move(view->extents);
  }
  return SayAgain(&again);
}

Status Evacuator::EvacuateWritten(ChunkId chunk, const Written& written) {
  CAIRN_ASSIGN_OR_RETURN(const LiveBytes live, ReadLive(chunk, written.extents));
  const WriteGuard lock(writer_);
  CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
  auto entry = index_->Find(chunk);
  if (!entry.ok()) return directory_.IndexError(entry.status());
  if (!*entry) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(MoveLive(chunk, live));
  entry = index_->Find(chunk);
  if (!entry.ok()) return directory_.IndexError(entry.status());
  if (!std::binary_search(written.records.begin(), written.records.end(), (*entry)->last_begin)) return Status::Ok();
  Record again = StateOf(chunk, **entry);
  return SayAgain(&again);
}

Status Evacuator::SayAgain(Record* record) {
  const uint64_t bytes = SizeOf(*record).total_bytes();
  CAIRN_RETURN_IF_ERROR(CheckRoomToMove(bytes));
  CAIRN_RETURN_IF_ERROR(writer_.Commit(record, {}));
  if (!record->lineage.family) planner_.NoteSaidAgain(bytes);  // the index counts a family's maps
  return Status::Ok();
}

Status Evacuator::CarryErase(const Record& record, LogPosition begin) {
  auto grave = index_->FindGrave(record.chunk);
  if (!grave.ok()) return directory_.IndexError(grave.status());
  if (!*grave || (*grave)->erased_at != begin) return Status::Ok();
  // Segments that were begun after the erasure hold nothing of the chunk, however often it was said again. This one is about to go.
  if (log_->AnyIn((*grave)->first_segment, std::min((*grave)->last_segment, begin.segment - 1))) {
    Record again;
    again.type = RecordType::kErase;
    again.chunk = record.chunk;
    again.first_segment = (*grave)->first_segment;
    again.drop_end = (*grave)->last_segment;
    return SayAgain(&again);
  }
  if (Status dropped = index_->DropGrave(record.chunk); !dropped.ok()) return directory_.IndexError(dropped);
  return Status::Ok();
}

Result<std::vector<Extent>> Evacuator::LiveParts(ChunkId chunk, const std::vector<Extent>& extents) {
  std::vector<Extent> parts;
  for (const Extent& extent : extents) {
    const BlockRange range{extent.block, extent.end_block()};
    const auto touched = index_->Touch(chunk, std::span(&range, 1));
    if (!touched.ok()) return directory_.IndexError(touched.status());
    for (const Extent* present : touched->extents) {
      const uint64_t first = std::max(present->block, extent.block);
      const uint64_t end = std::min(present->end_block(), extent.end_block());
      // Of this record, and not of another one with the same blocks.
      const LogPosition here{extent.at.segment, static_cast<uint32_t>(extent.at.offset + (first - extent.block) * kBlockBytes)};
      const LogPosition there{present->at.segment, static_cast<uint32_t>(present->at.offset + (first - present->block) * kBlockBytes)};
      if (here == there) parts.push_back(present->Slice(first, end));
    }
  }
  return parts;
}

// Changes go on while the disk is read, which takes seconds at a bad sector. They can only make less of it live.
Result<Evacuator::LiveBytes> Evacuator::ReadLive(ChunkId chunk, const std::vector<Extent>& extents) {
  LiveBytes live;
  {
    const WriteGuard lock(writer_);
    CAIRN_ASSIGN_OR_RETURN(const PresentReplica present, writer_.Load(chunk));
    if (!present.entry) return live;
    CAIRN_ASSIGN_OR_RETURN(live.parts, LiveParts(chunk, extents));
  }
  for (const Extent& part : live.parts) {
    LiveBytes::Part& read = live.by_offset[part.at.offset];
    read.bytes.resize(part.bytes);
    read.status = log_->Read(part.at, read.bytes);
  }
  return live;
}

Status Evacuator::MoveLive(ChunkId chunk, const LiveBytes& live) {
  CAIRN_ASSIGN_OR_RETURN(std::vector<Extent> parts, LiveParts(chunk, live.parts));
  if (parts.empty()) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const PresentReplica present, writer_.Load(chunk));
  const auto shared = index_->families().MayShareIn(parts.front().at.segment, present.entry.value().lineage.family);
  if (!shared.ok()) return directory_.IndexError(shared.status());
  if (*shared) return Status::Ok();  // left to EvacuateFamilies
  std::sort(parts.begin(), parts.end(), [](const Extent& a, const Extent& b) { return a.block < b.block; });
  size_t next = 0;
  while (next < parts.size()) {
    CAIRN_ASSIGN_OR_RETURN(const auto entry, index_->Find(chunk));
    Record moved = StateOf(chunk, *entry);
    moved.type = RecordType::kMove;
    std::vector<std::byte> data;
    while (next < parts.size() && data.size() < kMovePartBytes) {
      const Extent& part = parts[next++];
      const auto& [offset, whole] = *std::prev(live.by_offset.upper_bound(part.at.offset));
      if (const Status& read = whole.status; !read.ok()) {
        if (read.code() == StatusCode::kUnavailable) return read;
        CAIRN_LOG(Error, "{}: chunk {} cannot be moved: {}", options_.directory, ToString(chunk),
                  read.message());
        if (report_damage_) report_damage_(chunk, part.block * kBlockBytes, part.bytes, read.message());
        moved.damage = std::max(moved.damage, Damage::kBlocks);
        continue;  // its segment stays
      }
      CAIRN_CHECK(part.at.offset - offset + part.bytes <= whole.bytes.size());
      const auto buffer = std::span(whole.bytes).subspan(part.at.offset - offset, part.bytes);
      data.insert(data.end(), buffer.begin(), buffer.end());
      for (size_t i = 0; i < part.checksums.size(); ++i) {
        const auto rest = buffer.subspan(i * kBlockBytes);
        // A damaged block moves with its old checksum, so that it stays known as damaged.
        if (BlockChecksum(chunk, part.block + i,
                          rest.first(std::min<size_t>(rest.size(), kBlockBytes))) != part.checksums[i]) {
          CAIRN_LOG(Error, "{}: block {} of chunk {} is damaged", options_.directory, part.block + i,
                    ToString(chunk));
          if (report_damage_) report_damage_(chunk, (part.block + i) * kBlockBytes, kBlockBytes, "a block does not match its checksum");
          moved.damage = std::max(moved.damage, Damage::kBlocks);
        }
      }
      if (!moved.extents.empty() && Continues(moved.extents.back(), part)) {
        Extent& before = moved.extents.back();
        before.bytes += part.bytes;
        before.checksums.insert(before.checksums.end(), part.checksums.begin(), part.checksums.end());
      } else {
        moved.extents.push_back(part);
      }
    }
    const std::span<const std::byte> payload[] = {data};
    CAIRN_RETURN_IF_ERROR(CheckRoomToMove(SizeOf(moved).total_bytes()));
    CAIRN_RETURN_IF_ERROR(CommitMove(&moved, payload));
  }
  return Status::Ok();
}

// Moving must not take what the checkpoint behind it needs: nothing would be given back, and what was moved be kept twice.
Status Evacuator::CheckRoomToMove(uint64_t bytes) {
  if (moved_since_asked_ == 0 || moved_since_asked_ + bytes > kMoveGrant) {
    CAIRN_ASSIGN_OR_RETURN(const FileSystemSpace space, space_.CurrentSpace());
    free_for_moves_ = space.free_bytes;
    moved_since_asked_ = 0;
  }
  // The index grows with each record, too.
  if (free_for_moves_ < moved_since_asked_ + bytes + writer_.CheckpointNeeds() + kMoveMargin) {
    return {StatusCode::kNoSpace, options_.directory + " has " + std::to_string(free_for_moves_) +
                                      " bytes free, too few to compact the segments"};
  }
  moved_since_asked_ += bytes;
  moved_bytes_ += bytes;
  return Status::Ok();
}

Status Evacuator::CommitMove(Record* record, std::span<const std::span<const std::byte>> payload) {
  // Alignment costs up to three blocks a record, which can be more than compaction gains.
  const bool packed = planner_.under_pressure() && SizeOf(*record).payload_bytes < kMinAlignedMove;
  return writer_.Commit(record, payload, packed ? SegmentLog::Layout::kPacked : SegmentLog::Layout::kFastest);
}

Result<std::optional<uint64_t>> Evacuator::Defragment() {
  using Step = std::optional<uint64_t>;
  const CheckpointGuard one(checkpointer_, std::try_to_lock);  // no space is given back meanwhile
  if (!one || writer_.hung()) return Step();
  if (const WriteGuard lock(writer_, WriteGuard::kUnlessHung); lock.status().ok()) index_->SetDefragmented(defragmenter_.AdvanceExamined());
  if (!defragmenter_.Due()) return Step();
  // The old places stay occupied until they are reclaimed.
  CAIRN_ASSIGN_OR_RETURN(const FileSystemSpace space, space_.CurrentSpace());
  if (space.free_bytes < 2 * space_.reserve_bytes() + space.total_bytes / 32 || writer_.checkpoint_overdue()) return Step();
  const auto found = defragmenter_.FindWindow();
  if (!found.ok()) return directory_.IndexError(found.status());
  if (!*found) return Step(0);
  const Defragmenter::Window& window = **found;
  auto rewrite = defragmenter_.Read(window);

  const WriteGuard lock(writer_, WriteGuard::kUnlessHung);
  CAIRN_RETURN_IF_ERROR(lock.status());
  CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
  const auto now = index_->Survey(window.chunk, window.blocks);
  if (!now.ok()) return directory_.IndexError(now.status());
  if (!now->entry || now->extents != window.extents) return Step(0);  // that change has queued the chunk again
  const auto shared = index_->families().MayShare({now->entry->lineage.family, now->extents});
  if (!shared.ok()) return directory_.IndexError(shared.status());
  if (*shared) return Step(0);
  if (rewrite.code() == StatusCode::kCorrupt) {
    CAIRN_ASSIGN_OR_RETURN(const PresentReplica present, writer_.Load(window.chunk));
    CAIRN_RETURN_IF_ERROR(writer_.MarkDamagedLocked(window.chunk, present, Damage::kBlocks));
    if (report_damage_)
      report_damage_(window.chunk, window.blocks.begin * kBlockBytes, Defragmenter::kWindowBlocks * kBlockBytes, rewrite.status().message());
  }
  if (!rewrite.ok()) return rewrite.status().WithContext(options_.directory + ": chunk " + ToString(window.chunk));
  Record moved = StateOf(window.chunk, *now->entry);
  moved.type = RecordType::kMove;
  moved.extents = std::move(rewrite->extents);
  const std::span<const std::byte> payload[] = {rewrite->payload};
  CAIRN_RETURN_IF_ERROR(CommitMove(&moved, payload));
  defragmented_bytes_ += rewrite->payload.size();
  return Step(rewrite->payload.size());
}

}  // namespace cairn::chunkserver
