#include "chunkserver/store/disk_space.h"

#include <algorithm>

#include "chunkserver/store/file_system.h"
#include "common/log.h"

namespace cairn::chunkserver {
namespace {

constexpr uint64_t kCheckpointMemoryBytes = 32ull << 20;
constexpr uint64_t kMinReserve = 64ull << 20;
constexpr uint64_t kMaxReserve = 8ull << 30;
constexpr uint64_t kMaxCheckpointSlack = 8ull << 20;
// Enough for one checkpoint of the in-memory index, with its slack and a few later changes.
constexpr uint64_t kMaxSpare = 56ull << 20;
// Deletes leave this much free for Reclaim.
constexpr uint64_t kMaxRoomToMove = 1ull << 20;
constexpr uint64_t kMinSegmentBytes = 4ull << 20;
constexpr uint64_t kMinCheckpointMemory = 1ull << 20;
// Opening writes a few small files.
constexpr uint64_t kOpenBytes = 4ull << 20;

uint64_t DefaultReserve(uint64_t total_bytes) {
  return std::min(std::clamp(total_bytes / 100, kMinReserve, kMaxReserve), total_bytes / 10);
}

}  // namespace

Status DiskSpace::Measure() {
  CAIRN_ASSIGN_OR_RETURN(const FileSystemSpace space, env_->Space(options_.directory));
  reserve_bytes_ = options_.reserve_bytes != 0 ? options_.reserve_bytes : DefaultReserve(space.total_bytes);
  const uint64_t spare_bytes = std::min(kMaxSpare, reserve_bytes_ / 2);
  checkpoint_slack_bytes_ = std::min(kMaxCheckpointSlack, reserve_bytes_ / 4);
  room_to_move_bytes_ = std::min(kMaxRoomToMove, reserve_bytes_ / 16);
  checkpoint_memory_bytes_ = std::clamp((spare_bytes - checkpoint_slack_bytes_ - room_to_move_bytes_) / 4 * 3,
                                        kMinCheckpointMemory, kCheckpointMemoryBytes);
  btrfs_ = IsBtrfs(options_.directory);
  directory_.spare().Init(options_.directory + "/SPARE", spare_bytes);
  if (space.free_bytes < kOpenBytes && directory_.spare().Give()) {
    CAIRN_LOG(Warning, "{}: full: {} bytes free; the space that was kept for this is used to open it",
              options_.directory, space.free_bytes);
  }
  // Space is given back by segments: a small disk needs small ones.
  // Compacting one that is almost all live must fit into the reserve.
  const uint64_t fitting_bytes =
      std::min(space.total_bytes / 32, std::max(reserve_bytes_, DefaultReserve(space.total_bytes)) / 4);
  segment_bytes_ = std::min(options_.segment_bytes, std::max(kMinSegmentBytes, fitting_bytes));
  return Status::Ok();
}

// Settling commits the whole file system, so it is done only when the error could matter.
Result<FileSystemSpace> DiskSpace::CurrentSpace() {
  CAIRN_ASSIGN_OR_RETURN(const FileSystemSpace space, env_->Space(options_.directory));
  const uint64_t of_reserve = std::min(space.free_bytes, reserve_bytes_);
  if (unsettled_bytes_ <= (space.free_bytes - of_reserve) / 2 + of_reserve / 8) return space;
  unsettled_bytes_ = 0;
  SettleFreeSpace(options_.directory);
  return env_->Space(options_.directory);
}

Result<uint64_t> DiskSpace::FreeFor(uint64_t needed, const char* use, Index* index) {
  CAIRN_ASSIGN_OR_RETURN(FileSystemSpace space, CurrentSpace());
  if (space.free_bytes >= needed) return space.free_bytes;
  if (!WriteLock::HeldByThisThread()) index->RemoveOldFiles();  // lists all files of the index
  CAIRN_ASSIGN_OR_RETURN(space, env_->Space(options_.directory));
  if (space.free_bytes >= needed || !directory_.spare().Give()) return space.free_bytes;
  CAIRN_LOG(Warning, "{}: full: {} bytes free; the space that was kept for {} is used", options_.directory,
            space.free_bytes, use);
  CAIRN_ASSIGN_OR_RETURN(space, env_->Space(options_.directory));
  return space.free_bytes;
}

void DiskSpace::TakeSpareSpace() {
  const uint64_t missing = directory_.spare().missing_bytes();
  if (missing == 0) return;
  const auto space = env_->Space(options_.directory);
  if (!space.ok() || space->free_bytes < missing + reserve_bytes_ / 2)
    return;  // tried again by the next Reclaim
  if (const Status taken = directory_.spare().Take(); !taken.ok()) {
    CAIRN_LOG(Warning, "{}: no space set aside: {}", options_.directory, taken.ToString());
  }
}

}  // namespace cairn::chunkserver
