// An ordered set for the tens of millions of chunks that a lost server leaves behind. Ids are given out in
// sequence, so they share their high bits, and each takes little more than two bytes.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "common/ids.h"

namespace cairn {

class ChunkSet {
 public:
  // Both return whether the set changed.
  bool Insert(ChunkId chunk);
  bool Erase(ChunkId chunk);
  // The lowest above `after`; zero: none.
  ChunkId Next(ChunkId after) const;
  bool Contains(ChunkId chunk) const { return Next(ChunkId(chunk.value() - 1)) == chunk; }
  bool empty() const { return pages_.empty(); }

 private:
  static constexpr int kLowBits = 16;

  std::map<uint64_t, std::vector<uint16_t>> pages_;  // sorted, and never empty
};

}  // namespace cairn
