#include "chunkserver/store/extent_map.h"

#include <algorithm>

namespace cairn::chunkserver {

size_t ExtentMap::RunFrom(uint64_t number) const {
  if (number < runs_.size() && runs_[number].number == number) return number;  // a chunk without holes
  return static_cast<size_t>(std::ranges::lower_bound(runs_, number, {}, &Run::number) - runs_.begin());
}

void ExtentMap::Put(const Extent& extent) {
  const uint64_t number = extent.block / kRunBlocks;
  auto run = runs_.begin() + static_cast<ptrdiff_t>(RunFrom(number));
  if (run == runs_.end() || run->number != number) run = runs_.insert(run, {number, {}});
  const auto place = std::ranges::lower_bound(run->extents, extent.block, {}, &Extent::block);
  if (place != run->extents.end() && place->block == extent.block) {
    *place = extent;
    return;
  }
  run->extents.insert(place, extent);
  ++size_;
}

void ExtentMap::Erase(uint64_t block) {
  const auto run = runs_.begin() + static_cast<ptrdiff_t>(RunFrom(block / kRunBlocks));
  if (run == runs_.end()) return;
  const auto place = std::ranges::lower_bound(run->extents, block, {}, &Extent::block);
  if (place == run->extents.end() || place->block != block) return;
  run->extents.erase(place);
  --size_;
  if (run->extents.empty()) runs_.erase(run);
}

std::vector<const Extent*> ExtentMap::In(std::span<const BlockRange> ranges) const {
  std::vector<const Extent*> touched;
  for (const BlockRange& range : ranges) {
    size_t run = RunFrom(range.begin / kRunBlocks);
    // From the last one that does not begin behind the range's begin.
    if (run > 0 && (run == runs_.size() || runs_[run].extents.front().block > range.begin)) --run;
    for (; run < runs_.size() && runs_[run].number * kRunBlocks < range.end; ++run) {
      const std::vector<Extent>& extents = runs_[run].extents;
      auto extent = std::ranges::upper_bound(extents, range.begin, {}, &Extent::end_block);
      // The first one may reach here from the range before.
      if (extent != extents.end() && !touched.empty() && touched.back() == &*extent) ++extent;
      for (; extent != extents.end() && extent->block < range.end; ++extent) touched.push_back(&*extent);
    }
  }
  return touched;
}

}  // namespace cairn::chunkserver
