#include "chunkserver/disks/chunk_locations.h"

#include <bit>
#include <utility>

namespace cairn::chunkserver {

size_t ChunkLocations::HomeOf(ChunkId chunk) const {
  // Mixed again, because DiskSet has chosen the table by bits of the same hash.
  const uint64_t hash = std::hash<ChunkId>()(chunk);
  return ((hash ^ (hash >> 29)) * 0xBF58476D1CE4E5B9ull) >> (64 - std::countr_zero(disks_.size()));
}

size_t ChunkLocations::SlotOf(ChunkId chunk) const {
  size_t slot = HomeOf(chunk);
  while (disks_[slot] != kFree && chunks_[slot] != chunk) slot = Wrap(slot + 1);
  return slot;
}

void ChunkLocations::Set(ChunkId chunk, uint32_t disk) {
  const size_t slot = SlotOf(chunk);
  if (disks_[slot] == kFree) ++used_;
  chunks_[slot] = chunk;
  disks_[slot] = static_cast<int16_t>(disk);
  if (used_ > disks_.size() / 4 * 3) Grow();
}

void ChunkLocations::Grow() {
  const auto chunks = std::exchange(chunks_, std::vector<ChunkId>(2 * chunks_.size()));
  const auto disks = std::exchange(disks_, std::vector<int16_t>(chunks_.size(), kFree));
  for (size_t i = 0; i < disks.size(); ++i) {
    if (disks[i] == kFree) continue;
    const size_t slot = SlotOf(chunks[i]);
    chunks_[slot] = chunks[i];
    disks_[slot] = disks[i];
  }
}

void ChunkLocations::EraseAllOn(uint32_t disk) {
  std::vector<ChunkId> found;
  for (size_t slot = 0; slot < disks_.size(); ++slot) {
    if (std::cmp_equal(disks_[slot], disk)) found.push_back(chunks_[slot]);
  }
  for (const ChunkId chunk : found) Erase(chunk);
}

void ChunkLocations::Erase(ChunkId chunk) {
  size_t gap = SlotOf(chunk);
  if (disks_[gap] == kFree) return;
  // A search ends at a free slot, so chunks whose search crosses the gap move into it.
  for (size_t slot = Wrap(gap + 1); disks_[slot] != kFree; slot = Wrap(slot + 1)) {
    if (Wrap(slot - HomeOf(chunks_[slot])) < Wrap(slot - gap)) continue;
    chunks_[gap] = chunks_[slot];
    disks_[gap] = disks_[slot];
    gap = slot;
  }
  disks_[gap] = kFree;
  --used_;
}

}  // namespace cairn::chunkserver
