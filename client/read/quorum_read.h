// What a read that compares replicas asks for, and what it finds.
//
// Thread-safety: plain values.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "client/read/read_deadline.h"
#include "common/ids.h"

namespace cairn::client {

// Offsets are in the chunk, of the first block concerned.
struct ChunkFindings {
  uint64_t file_offset = 0;  // of the chunk
  std::map<ServerId, uint64_t> outvoted;
  std::map<ServerId, uint64_t> bad_checksums;
  std::optional<uint64_t> undecided;  // replicas differ there, without a majority

  bool differ() const { return undecided || !outvoted.empty(); }
};

struct QuorumRead {
  bool all = false;
  std::map<ChunkId, ChunkFindings> findings;
  // Of unfinished pieces, by offset in the file. A read that starts over under a new lease gets no more time.
  std::map<uint64_t, ReadDeadline> deadlines;
};

}  // namespace cairn::client
