// Segment files that were removed or truncated behind the store's back.
//
// The index still knows what they held. Replicas with bytes in the lost part are marked as damaged. Every
// replica that may have had records there gets a new map record: otherwise an index rebuilt from the
// segments would take the lost blocks for holes. Records that the index never saw are replay.cc's concern.
#include "chunkserver/store/lost_segments.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "common/log.h"
#include "common/shortage.h"

namespace cairn::chunkserver {
namespace {

constexpr size_t kSegmentsPerCheck = 4096;

}  // namespace

Status LostSegments::SaveSegmentList(std::span<const uint32_t> leaving) {
  const std::vector<uint32_t> present = log_->Segments();
  if (leaving.empty() && unrecorded_losses_.empty() && directory_.ListsSegments(present)) return Status::Ok();
  std::set<uint32_t> numbers(present.begin(), present.end());
  for (const auto& [number, bytes] : unrecorded_losses_) numbers.insert(number);
  for (const uint32_t number : leaving) numbers.erase(number);
  if (numbers == directory_.saved_state().segments) return Status::Ok();
  return directory_.UpdateState([&](DiskState* state) { state->segments = std::move(numbers); });
}

Status LostSegments::CheckSegment(uint32_t number) {
  const SegmentUse use = index_->segments().Get(number);
  const std::string directory = options_.directory + "/segments";
  const std::string path = directory + "/" + SegmentFileName(number);
  struct stat info{};
  const bool missing = stat(path.c_str(), &info) != 0;
  if (missing && errno != ENOENT) return Status::Ok();  // no proof of a loss
  const auto size = static_cast<uint64_t>(info.st_size);
  const auto known = truncated_to_.find(number);
  const uint64_t expected = known != truncated_to_.end() ? known->second : std::max(use.end, use.payload);
  if (!missing && size >= expected) return Status::Ok();
  if (missing && OutlastShortage([&] { return access(directory.c_str(), F_OK); }) != 0) {
    directory_.health().EndReads();
    return directory_.health().Fail(
        {StatusCode::kIoError, directory + " is gone: was it removed, or its disk unmounted?"});
  }
  CAIRN_LOG(Error, "{} {}; the replicas in it are reported as damaged and repaired from other servers", path,
            missing ? std::string("is missing") : fmt::format("has only {} of {} bytes", size, expected));
  const WriteGuard lock(writer_);
  if (number == log_->end().segment) {
    // The lock is kept meanwhile: no further record may go into that file.
    Status rolled = log_->Roll();
    for (int attempt = 0; rolled.code() == StatusCode::kUnavailable && PauseForShortage(attempt); ++attempt)
      rolled = log_->Roll();
    if (!rolled.ok()) return directory_.health().Fail(rolled);
  }
  if (missing) {
    log_->Forget(number);  // through an open descriptor a sync would find the bytes intact, and copy nothing
  } else {
    truncated_to_[number] = size;
  }
  planner_.ForgetSize(number);
  syncs_.DropAllShadows();  // running syncs may rely on lost bytes
  unrecorded_losses_[number] = size;
  return Status::Ok();
}

Status LostSegments::RecordLossOf(ChunkId chunk) {
  const WriteGuard lock(writer_);
  auto view = index_->Look(chunk, 0, UINT64_MAX);
  if (!view.ok()) return directory_.IndexError(view.status());
  CAIRN_ASSIGN_OR_RETURN(const PresentReplica present, writer_.Load(chunk));
  if (!present.entry) return Status::Ok();
  const ChunkEntry entry = *present.entry;
  const bool lost = std::any_of(view->extents.begin(), view->extents.end(),
                                [this](const Extent& extent) CAIRN_REQUIRES(checkpoint_lock) {
                                  const auto loss = unrecorded_losses_.find(extent.at.segment);
                                  return loss != unrecorded_losses_.end() &&
                                         uint64_t{extent.at.offset} + extent.bytes > loss->second;
                                });
  CAIRN_ASSIGN_OR_RETURN(Record record, writer_.NewRecord(RecordType::kMap, chunk, present));
  if (lost) record.damage = std::max(record.damage, Damage::kBlocks);
  if (record.damage != entry.damage || entry.map_at.segment <= unrecorded_losses_.rbegin()->first) {
    record.extents = std::move(view->extents);
    CAIRN_RETURN_IF_ERROR(admission_.CheckRoomToDelete(space_.room_to_move_bytes()));
    CAIRN_RETURN_IF_ERROR(writer_.Commit(&record, {}));
  }
  if (lost) lost_replicas_.insert(chunk);
  return Status::Ok();
}

Status LostSegments::RecordLosses() {
  if (unrecorded_losses_.empty()) return Status::Ok();
  Status recorded;
  const Status listed =
      index_->ForEach(ChunkId{}, [&](ChunkId chunk, const ChunkEntry& entry) CAIRN_REQUIRES(checkpoint_lock) {
        const auto loss = unrecorded_losses_.lower_bound(entry.first_segment);
        if (loss == unrecorded_losses_.end() || loss->first > entry.last_begin.segment) return true;
        recorded = RecordLossOf(chunk);
        if (recorded.ok() && writer_.checkpoint_overdue()) recorded = checkpointer_.CheckpointLocked();
        return recorded.ok();
      });
  if (!listed.ok()) return directory_.IndexError(listed);
  CAIRN_RETURN_IF_ERROR(recorded);
  if (const WriteGuard lock(writer_); index_->epoch_floor()) {
    Record floor;
    floor.type = RecordType::kEpochFloor;
    floor.state.promised = index_->epoch_floor();
    CAIRN_RETURN_IF_ERROR(writer_.Commit(&floor, {}));
  }
  CAIRN_RETURN_IF_ERROR(checkpointer_.CheckpointLocked());
  unrecorded_losses_.clear();
  return Status::Ok();
}

Status LostSegments::SaveFindings() {
  Status status = RecordLosses();
  if (status.ok()) status = SaveSegmentList({});
  return status.code() == StatusCode::kNoSpace ? Status::Ok() : status;  // the next check continues
}

Status LostSegments::CheckSegmentsAtStart() {
  std::set<uint32_t> numbers = directory_.saved_state().segments;
  for (const auto& [number, use] : index_->segments().All()) {
    if (use.bytes > 0) numbers.insert(number);
  }
  const CheckpointGuard one(checkpointer_);
  for (const uint32_t number : numbers) {
    CAIRN_RETURN_IF_ERROR(CheckSegment(number));
    options_.opening_advanced();
  }
  return SaveFindings();
}

Result<std::set<ChunkId>> LostSegments::FindLostReplicas() {
  const CheckpointGuard one(checkpointer_);
  CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
  const std::vector<uint32_t> present = log_->Segments();
  std::set<uint32_t> numbers{log_->end().segment};
  for (size_t i = 0; i < std::min(present.size(), kSegmentsPerCheck); ++i) {
    numbers.insert(present[segments_checked_++ % present.size()]);
  }
  for (const uint32_t number : numbers) CAIRN_RETURN_IF_ERROR(CheckSegment(number));
  CAIRN_RETURN_IF_ERROR(SaveFindings());
  return std::exchange(lost_replicas_, {});
}

}  // namespace cairn::chunkserver
