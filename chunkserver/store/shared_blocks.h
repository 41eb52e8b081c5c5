// The blocks that the members of a family have in one segment, each once, and where compaction moves them.
//
// Thread-safety: none.
#pragma once

#include <map>
#include <vector>

#include "chunkserver/store/index.h"

namespace cairn::chunkserver {

class SharedBlocks {
 public:
  struct Block {
    uint64_t number = 0;
    uint32_t bytes = 0;
    uint32_t checksum = 0;  // as if the family's id were that of its chunk
    LogPosition moved_to;   // segment 0: it was not moved
    bool damaged = false;
  };

  // Complete only under the write lock.
  static Result<SharedBlocks> Collect(const Index& index, ChunkId family, uint32_t segment);

  std::map<uint32_t, Block>& by_offset() { return by_offset_; }
  // What moving them writes: the blocks, and a map for each member that has any.
  uint64_t cost_bytes() const { return cost_bytes_; }

  // A member's extents after the move. Adds the numbers of its damaged blocks.
  std::vector<Extent> Remap(const std::vector<Extent>& extents, std::vector<uint64_t>* damaged) const;

 private:
  uint32_t segment_ = 0;
  uint64_t cost_bytes_ = 0;
  std::map<uint32_t, Block> by_offset_;
};

// Adds a block at the end of `extents`, to the last one if it continues that in the chunk and in the log.
void AppendBlock(Extent block, std::vector<Extent>* extents);

}  // namespace cairn::chunkserver
