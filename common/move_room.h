// What drains and other moves may take of one disk. The master and the chunkservers go by the same rule.
#pragma once

#include <algorithm>
#include <cstdint>

namespace cairn {

constexpr uint64_t KeptForWrites(uint64_t total_bytes) {
  return std::min<uint64_t>(total_bytes / 50, 1ULL << 30);
}

// A disk takes new chunks down to a quarter above its reserve. Moves stop earlier, so that writes go on.
constexpr uint64_t RoomForMoves(uint64_t free_bytes, uint64_t reserve_bytes, uint64_t total_bytes) {
  const uint64_t kept = reserve_bytes + reserve_bytes / 4 + KeptForWrites(total_bytes);
  return free_bytes - std::min(free_bytes, kept);
}

// What copies take on a disk, with the heads and the padding of their records, and their index.
constexpr uint64_t RoomOfCopies(uint64_t bytes, uint64_t copies) {
  return bytes + bytes / 256 + std::clamp<uint64_t>(bytes / 8, copies * 512, copies * 8192);
}

}  // namespace cairn
