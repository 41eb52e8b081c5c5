// The index's entries of the chunks that were used last.
//
// A chunk has its place in one set of a few, by its id. Chunks are mostly made, sealed and deleted in the order of their ids, so these
// walk through the memory in order, and nothing is allocated.
// Thread-safety: none; the store's lock.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <vector>

#include "chunkserver/store/chunk_entry.h"
#include "common/ids.h"

namespace cairn::chunkserver {

class EntryCache {
 public:
  static constexpr size_t kWays = 8;
  static constexpr size_t kSets = 1021;  // a prime: a server may be given every n-th id
  struct Cached {
    ChunkEntry entry;
    std::optional<uint64_t> blocks;  // that extents hold, if they were counted
  };

  // Null: not here. Good until the next Put.
  Cached* Find(ChunkId chunk) {
    Set& set = sets_[chunk.value() % kSets];
    const auto found = std::ranges::find(set.ways, chunk, &Way::chunk);
    if (found == set.ways.end() || !chunk) return nullptr;
    found->used = ++uses_;
    return &CachedAt(chunk, found - set.ways.begin());
  }
  // In the place of what it had of the chunk, or else of the one in its set that was not used for longest.
  void Put(ChunkId chunk, const Cached& cached) {
    Set& set = sets_[chunk.value() % kSets];
    auto way = std::ranges::find(set.ways, chunk, &Way::chunk);
    if (way == set.ways.end()) way = std::ranges::min_element(set.ways, {}, &Way::used);
    *way = {chunk, ++uses_};
    CachedAt(chunk, way - set.ways.begin()) = cached;
  }
  void Forget(ChunkId chunk) { std::ranges::replace(sets_[chunk.value() % kSets].ways, chunk, Way{}, &Way::chunk); }

 private:
  struct Way {
    ChunkId chunk;  // zero: free
    uint64_t used = 0;
  };
  struct Set {
    std::array<Way, kWays> ways;
  };
  Cached& CachedAt(ChunkId chunk, ptrdiff_t way) { return cached_[static_cast<size_t>(way) * kSets + chunk.value() % kSets]; }

  std::vector<Set> sets_ = std::vector<Set>(kSets);
  std::vector<Cached> cached_ = std::vector<Cached>(kSets * kWays);
  uint64_t uses_ = 0;
};

}  // namespace cairn::chunkserver
