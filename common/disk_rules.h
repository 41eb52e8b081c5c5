// What the master and a chunkserver must agree on about that server's disks.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace cairn {

// Whether `tags` ("ssd,fast") contain `tag`. Every disk carries the empty one.
bool HasTag(std::string_view tags, std::string_view tag);

// Such a disk is left to the chunks that it has, which may grow. New ones go to another, of any class.
constexpr uint64_t NearlyFullBytes(uint64_t reserve_bytes, uint64_t total_bytes) {
  return 2 * reserve_bytes + total_bytes / 32;
}
constexpr bool NearlyFull(uint64_t free_bytes, uint64_t reserve_bytes, uint64_t total_bytes) {
  return free_bytes <= NearlyFullBytes(reserve_bytes, total_bytes);
}

// With less, a disk takes no new chunk.
constexpr bool HasRoomForChunks(uint64_t free_bytes, uint64_t reserve_bytes) {
  return free_bytes > reserve_bytes + reserve_bytes / 4;
}

struct DiskRoom {
  uint64_t above_reserve() const { return free_bytes > reserve_bytes ? free_bytes - reserve_bytes : 0; }

  std::string file_system;  // empty: its own
  uint64_t free_bytes = 0;
  uint64_t reserve_bytes = 0;
  uint64_t total_bytes = 0;
};

// The bytes that moves may put on `targets` and still leave room for writes.
uint64_t RoomForDiskMoves(const std::vector<DiskRoom>& targets);
// A second limit on moves: the bytes that undrained disks can take before the trash is purged early.
uint64_t RoomBesideTrash(const std::vector<DiskRoom>& staying, uint64_t trash_margin_bytes);

// Disks are balanced to this share of the threshold, which leaves some for what is written meanwhile.
inline constexpr double kDiskThresholdShare = 0.8;

struct DiskFill {
  double ratio() const { return static_cast<double>(used_bytes) / static_cast<double>(capacity_bytes); }

  std::string tags;
  std::string file_system;  // empty: its own
  uint64_t used_bytes = 0;
  uint64_t capacity_bytes = 0;  // 0: it takes no part
};

// The sets of two or more disks that are evened out with one another, as indexes. They have the same tags, so
// no move changes a class. Directories that share a file system are left out.
std::vector<std::vector<size_t>> BalanceGroups(const std::vector<DiskFill>& disks);
// The bytes that each disk gives, or takes if negative, until all are within the threshold of their group's
// mean. The fullest give first and the emptiest take first, which moves the least.
std::vector<int64_t> BytesToGive(const std::vector<DiskFill>& disks, double threshold_percent);

}  // namespace cairn
