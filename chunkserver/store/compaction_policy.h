// Which mostly live segments are worth compacting: the less room a disk has, the less has to be dead.
//
// Thread-safety: pure functions.
#pragma once

#include <algorithm>
#include <cstdint>

#include "chunkserver/store/chunk_entry.h"

namespace cairn::chunkserver {

// Segments that are at least half dead are always compacted.
inline constexpr double kMaxDeadShare = 0.5;
// Bounds the write amplification of a completely full disk.
inline constexpr double kMinDeadShare = 1.0 / 128;

enum class DiskActivity : uint8_t { kIdle, kWriting };

// The share of a segment that compacting it has to free. `room_bytes` is the free space above the reserve.
// An idle disk gets evenly spread dead space back until that much is free. While clients write, waiting
// pays: more of each segment dies, and less is moved.
inline double RequiredDeadShare(uint64_t room_bytes, uint64_t total_bytes, DiskActivity activity) {
  const double room =
      static_cast<double>(room_bytes) / static_cast<double>(std::max<uint64_t>(total_bytes, 1));
  return std::clamp(room * (activity == DiskActivity::kIdle ? 1 : 8), kMinDeadShare, kMaxDeadShare);
}

// The bytes that a segment's live data will take elsewhere. Record heads and padding count in proportion,
// so a segment without dead payload promises no gain and is never rewritten in a loop.
inline uint64_t CompactedBytes(const SegmentUse& use, uint64_t file_bytes) {
  if (use.payload <= use.bytes) return file_bytes;
  return file_bytes * use.bytes / use.payload;
}

}  // namespace cairn::chunkserver
