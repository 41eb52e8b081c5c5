#include "chunkserver/store/hot_extents.h"

#include <algorithm>
#include <utility>

namespace cairn::chunkserver {

const ExtentMap* HotExtents::Find(ChunkId chunk) {
  const auto found = index_.find(chunk);
  if (found == index_.end()) return nullptr;
  cached_.splice(cached_.begin(), cached_, found->second);
  return &found->second->extents;
}

bool HotExtents::WorthLoading(ChunkId chunk) {
  Asked& slot = asked_[chunk.value() % kRemembered];
  if (slot.chunk != chunk.value()) slot = {.chunk = chunk.value()};
  if (++slot.times < slot.needed) return false;
  slot.times = 0;
  return true;
}

void HotExtents::Insert(ChunkId chunk, const std::vector<Extent>& extents) {
  Forget(chunk);
  // Not before looking for single extents has cost a few times as much as reading all: when more is overwritten than fits, most
  // of what is loaded is dropped again unused.
  asked_[chunk.value() % kRemembered] = {.chunk = chunk.value(), .needed = std::max<uint32_t>(2, static_cast<uint32_t>(extents.size() / 2))};
  if (extents.size() > kMaxExtentsOfOne) return;
  cached_.push_front({chunk, {}});
  ExtentMap& map = cached_.front().extents;
  for (const Extent& extent : extents) map.Put(extent);
  index_[chunk] = cached_.begin();
  count_ += map.size();
  Trim(chunk);
}

void HotExtents::Erase(ChunkId chunk, uint64_t block) {
  const auto found = index_.find(chunk);
  if (found == index_.end()) return;
  ExtentMap& extents = found->second->extents;
  count_ -= extents.size();
  extents.Erase(block);
  count_ += extents.size();
}

void HotExtents::Put(ChunkId chunk, const Extent& extent) {
  const auto found = index_.find(chunk);
  if (found == index_.end()) return;
  ExtentMap& extents = found->second->extents;
  count_ -= extents.size();
  extents.Put(extent);
  count_ += extents.size();
}

void HotExtents::Forget(ChunkId chunk) {
  if (const auto found = index_.find(chunk); found != index_.end()) Drop(found->second);
}

void HotExtents::Drop(Position cached) {
  count_ -= cached->extents.size();
  index_.erase(cached->chunk);
  cached_.erase(cached);
}

void HotExtents::Trim(ChunkId chunk) {
  const auto found = index_.find(chunk);
  if (found != index_.end() && found->second->extents.size() > kMaxExtentsOfOne) Drop(found->second);
  while (count_ > kMaxExtents) Drop(std::prev(cached_.end()));
}

}  // namespace cairn::chunkserver
