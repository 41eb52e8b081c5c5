// Puts a range of a chunk together from replicas that are at the same stamp and each have bad blocks in it.
//
// Thread-safety: one thread.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <span>
#include <vector>

#include "chunkserver/store/chunk_store.h"

namespace cairn::chunkserver {

class BlockSalvage {
 public:
  // Returns one replica's bytes with their stored checksums, unverified. kCorrupt: a part is unreadable.
  using Reader = std::function<Result<ReadData>(uint64_t offset, uint32_t length)>;

  // The range begins at a block boundary, and ends at one or at the end of the chunk.
  BlockSalvage(ChunkId chunk, uint64_t offset, uint64_t length);

  // Takes the blocks that are still missing and match their checksums at this replica.
  void TakeFrom(const Reader& read);

  bool complete() const { return missing_.empty(); }
  // Consecutive blocks; the spans point into this object.
  struct Part {
    uint64_t offset = 0;
    std::span<const std::byte> data;
    std::span<const uint32_t> checksums;
  };
  std::vector<Part> FoundParts() const;

 private:
  Status TakeBlocks(const Reader& read, size_t first, size_t end);

  const ChunkId chunk_;
  const uint64_t offset_;
  std::vector<std::byte> data_;
  std::vector<uint32_t> checksums_;
  std::set<size_t> missing_;  // blocks, counted from offset_
};

}  // namespace cairn::chunkserver
