#include "chunkserver/disks/move_targets.h"

#include <algorithm>
#include <tuple>

namespace cairn::chunkserver {

void MoveTargets::SetTrashMargin(std::optional<uint64_t> bytes) {
  const MutexLock lock(mu_);
  trash_margin_bytes_ = bytes;
}

bool MoveTargets::knows_trash_margin() const {
  const MutexLock lock(mu_);
  return trash_margin_bytes_.has_value();
}

DiskRoom MoveTargets::RoomOf(const DiskStatus& disk, const std::vector<DiskStatus>& all) {
  DiskRoom room{disk.file_system_id, disk.usage.free_bytes, disk.usage.reserve_bytes, disk.usage.total_bytes};
  for (const DiskStatus& other : all) {
    if (other.index == disk.index || (!room.file_system.empty() && other.file_system_id == room.file_system))
      room.free_bytes -= std::min(room.free_bytes, claimed_bytes_[other.index]);
  }
  return room;
}

std::optional<uint32_t> MoveTargets::Claim(uint64_t bytes, const DiskFilter& allowed, MovePurpose purpose,
                                           std::optional<uint32_t> preferred) {
  const bool background = purpose == MovePurpose::kBackground;
  const MutexLock lock(mu_);
  const std::vector<DiskStatus> all = disks_.States();
  std::vector<DiskRoom> staying;
  std::optional<uint32_t> best;
  std::tuple<bool, bool, uint64_t> best_rank;
  for (const DiskStatus& disk : all) {
    if (!disk.failure.ok() || (disk.draining && background)) continue;
    const DiskRoom& space = staying.emplace_back(RoomOf(disk, all));
    const uint64_t room = background ? RoomForDiskMoves({space}) : space.above_reserve();
    const std::tuple rank(preferred == disk.index, claimed_bytes_[disk.index] == 0, room);
    if (disk.hung_ms != 0 || room <= bytes || rank <= best_rank || !allowed(disk.index)) continue;
    best = disk.index;
    best_rank = rank;
  }
  if (!best || (background && RoomBesideTrash(staying, trash_margin_bytes_.value_or(UINT64_MAX)) < bytes))
    return std::nullopt;
  claimed_bytes_[*best] += bytes;
  return best;
}

void MoveTargets::Release(uint32_t disk, uint64_t bytes) {
  const MutexLock lock(mu_);
  claimed_bytes_[disk] -= bytes;
}

}  // namespace cairn::chunkserver
