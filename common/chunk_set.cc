#include "common/chunk_set.h"

#include <algorithm>

namespace cairn {

bool ChunkSet::Insert(ChunkId chunk) {
  std::vector<uint16_t>& page = pages_[chunk.value() >> kLowBits];
  if (page.size() == page.capacity()) page.reserve(page.size() + page.size() / 8 + 8);  // not doubled
  const auto low = static_cast<uint16_t>(chunk.value());
  const auto at = std::ranges::lower_bound(page, low);
  if (at != page.end() && *at == low) return false;
  page.insert(at, low);
  return true;
}

bool ChunkSet::Erase(ChunkId chunk) {
  const auto page = pages_.find(chunk.value() >> kLowBits);
  if (page == pages_.end()) return false;
  const auto low = static_cast<uint16_t>(chunk.value());
  const auto at = std::ranges::lower_bound(page->second, low);
  if (at == page->second.end() || *at != low) return false;
  page->second.erase(at);
  if (page->second.empty()) pages_.erase(page);
  return true;
}

ChunkId ChunkSet::Next(ChunkId after) const {
  const uint64_t first = after.value() >> kLowBits;
  for (auto page = pages_.lower_bound(first); page != pages_.end(); ++page) {
    const auto& [high, lows] = *page;
    const auto at =
        high > first ? lows.begin() : std::ranges::upper_bound(lows, static_cast<uint16_t>(after.value()));
    if (at != lows.end()) return ChunkId(high << kLowBits | *at);
  }
  return {};
}

}  // namespace cairn
