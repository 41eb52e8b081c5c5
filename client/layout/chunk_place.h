// Where a chunk lies, and what its writer reports about it.
//
// Thread-safety: plain values.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/ids.h"
#include "common/replication/types.h"

namespace cairn::client {

// As proto::ChunkRecovery.
struct ChunkRecovery {
  ChunkId chunk;
  Stamp stamp;
};

// One chunk of the file; mirrors proto ChunkLayout with strong types.
struct ChunkPlace {
  uint64_t index = 0;
  ChunkId chunk;  // zero: hole
  replication::Configuration config;
  Stamp sealed;  // readers ask for exactly this; zero: not sealed
  std::vector<ServerId> carriers;
  uint64_t length = 0;
  uint64_t allocated_bytes = 0;  // of it, without holes, as the master counts it
  bool damaged = false;
  std::string detail;
  std::vector<ChunkRecovery> recoveries;
};

// A file and its only chunk.
struct SmallFile {
  InodeId inode;
  ChunkPlace place;
};

struct SealedChunk {
  ChunkId chunk;
  Stamp stamp;
  uint64_t length = 0;
  std::vector<ServerId> carriers;
  bool never_begun = false;
  uint64_t allocated_bytes = 0;  // of the length, without holes
  int64_t allocated_change = 0;  // against what the master counted before
};
struct DurableChunk {
  ChunkId chunk;
  Stamp stamp;
};

}  // namespace cairn::client
