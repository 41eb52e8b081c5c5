// The ids and sizes of an erasure-coded chunk's fragments. Chunkservers store each like a replica, under
// an id that holds the chunk's id and the position. Block checksums depend on the id, so one fragment can
// never pass for another. These are stored formats.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>

#include "common/checksum.h"
#include "common/ids.h"

namespace cairn {

inline constexpr uint32_t kMaxFragments = 16;
// The unit of compression, and the part of a row that one fragment holds.
inline constexpr uint64_t kFrameBytes = 64 << 10;
inline constexpr uint64_t kCellBytes = 64 << 10;

constexpr ChunkId FragmentId(ChunkId chunk, size_t position) {
  return ChunkId((0x40 + position) << 56 | chunk.value());
}
constexpr bool IsFragment(ChunkId stored) { return stored.value() >> 60 == 4; }
constexpr uint32_t PositionOf(ChunkId fragment) { return static_cast<uint32_t>(fragment.value() >> 56) & 15; }
// For the id of a fragment or of a replica.
constexpr ChunkId WholeChunkOf(ChunkId stored) {
  return IsFragment(stored) ? ChunkId(stored.value() << 8 >> 8) : stored;
}

// New fragments have an odd epoch, and begin the next one when their stripe has been verified.
constexpr uint64_t VerifiedEpoch(uint64_t epoch) { return epoch + epoch % 2; }
constexpr bool IsVerified(Stamp of_fragment) {
  return of_fragment.epoch.value() != 0 && of_fragment.epoch.value() % 2 == 0;
}

constexpr uint64_t FramesIn(uint64_t chunk_length) { return (chunk_length + kFrameBytes - 1) / kFrameBytes; }
constexpr uint64_t FragmentHeaderBytes(uint64_t chunk_length) {
  return BlocksTouched(0, 512 + 22 * FramesIn(chunk_length)) * kBlockBytes;
}
constexpr uint64_t RowsIn(uint64_t payload_bytes, uint32_t data_fragments) {
  return (payload_bytes + data_fragments * kCellBytes - 1) / (data_fragments * kCellBytes);
}

}  // namespace cairn
