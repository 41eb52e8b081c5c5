// The disk of each chunk, as a hash table with linear probing. A server has tens of millions of replicas:
// they take 13 to 27 bytes each here, and 52 in a std::unordered_map.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <vector>

#include "common/ids.h"

namespace cairn::chunkserver {

class ChunkLocations {
 public:
  // -1: the chunk has no disk.
  int Find(ChunkId chunk) const { return disks_[SlotOf(chunk)]; }
  void Set(ChunkId chunk, uint32_t disk);
  void Erase(ChunkId chunk);
  void EraseAllOn(uint32_t disk);

 private:
  static constexpr int16_t kFree = -1;
  static constexpr size_t kFirstSlots = 16;

  size_t Wrap(size_t slot) const { return slot & (disks_.size() - 1); }
  size_t HomeOf(ChunkId chunk) const;
  // The chunk's slot, or the free one that it would take.
  size_t SlotOf(ChunkId chunk) const;
  void Grow();

  // By slot; their size is a power of two.
  std::vector<ChunkId> chunks_ = std::vector<ChunkId>(kFirstSlots);
  std::vector<int16_t> disks_ = std::vector<int16_t>(kFirstSlots, kFree);
  size_t used_ = 0;
};

}  // namespace cairn::chunkserver
