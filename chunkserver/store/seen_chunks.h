// Which chunks have certainly never been in an index, alive or in a grave, so that a new one needs no look. The master gives ascending ids,
// and they arrive nearly in that order: several writers overtake each other.
//
// Thread-safety: none; the store's lock.
#pragma once

#include <algorithm>
#include <bitset>
#include <cstdint>

#include "common/ids.h"

namespace cairn::chunkserver {

class SeenChunks {
 public:
  static constexpr uint64_t kWindow = 4096;  // of ids further below the highest one nothing is known

  // Any chunk up to `highest` may have been here.
  explicit SeenChunks(ChunkId highest = {}) : highest_(highest.value()) { seen_.set(); }

  bool Never(ChunkId chunk) const {
    const uint64_t id = chunk.value();
    return id > highest_ || (highest_ - id < kWindow && !seen_[id % kWindow]);
  }
  void Add(ChunkId chunk) {
    const uint64_t id = chunk.value();
    if (id > highest_) {
      for (uint64_t back = std::min(id - highest_, kWindow); back-- > 0;) seen_.reset((id - back) % kWindow);
      highest_ = id;
    }
    if (highest_ - id < kWindow) seen_.set(id % kWindow);
  }

 private:
  uint64_t highest_;
  std::bitset<kWindow> seen_;  // by id modulo kWindow
};

}  // namespace cairn::chunkserver
