// Disjoint extents of one chunk, by their first block.
//
// Those that begin in the same 64 blocks lie side by side. A server that wakes for a write finds nothing of them in the processor's caches,
// and a tree with a node for each took 4 us to walk, as long as the write into RocksDB.
// Thread-safety: as a container.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "chunkserver/store/record.h"

namespace cairn::chunkserver {

inline constexpr uint64_t kAllBlocks = UINT64_MAX;  // as the end of a range

struct BlockRange {
  uint64_t begin;
  uint64_t end;
};

class ExtentMap {
 public:
  void Put(const Extent& extent);  // replaces one that begins in the same place
  void Erase(uint64_t block);      // the one that begins there, if any
  size_t size() const { return size_; }
  // The extents that touch one of the ranges, which are disjoint and in order; good until the next change. Costs nothing for what lies
  // between the ranges.
  std::vector<const Extent*> In(std::span<const BlockRange> ranges) const;

 private:
  static constexpr uint64_t kRunBlocks = 64;
  struct Run {
    uint64_t number;              // first block / kRunBlocks
    std::vector<Extent> extents;  // in order; never none
  };
  size_t RunFrom(uint64_t number) const;  // the first with this number or a higher one

  std::vector<Run> runs_;  // in order
  size_t size_ = 0;
};

}  // namespace cairn::chunkserver
