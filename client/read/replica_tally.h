// Decides, block by block, what a quorum read may return from the answers that it has so far.
//
// Thread-safety: pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "client/read/quorum_read.h"
#include "common/ids.h"

namespace cairn::client {

struct ReplicaContent {
  ServerId server;
  std::string bytes;              // of the whole range
  std::set<uint64_t> bad_blocks;  // by their number in the chunk
  bool damaged = false;           // it has no bytes to give until it is repaired
};

struct TallyRule {
  size_t members = 0;
  // Replicas to compare. Known damage lowers that if no others are left, but never to one of several.
  size_t wanted = 0;
};

struct ReplicaTally {
  bool complete = true;  // `out` is filled
  bool dispute = false;  // an undecided block has every member's answer
  ChunkFindings findings;
};

// The range begins at `offset` in the chunk and is as long as `out`.
ReplicaTally TallyReplicas(const std::vector<ReplicaContent>& replicas, TallyRule rule, uint64_t offset,
                           std::span<std::byte> out);

}  // namespace cairn::client
