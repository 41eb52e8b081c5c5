// Which replicas hold the bytes of a chunk that this client has to see, and at which stamp.
//
// Thread-safety: a plain value.
#pragma once

#include <cstdint>
#include <vector>

#include "common/ids.h"

namespace cairn::client {

struct ReadSource {
  ChunkId chunk;
  Epoch epoch;  // of the configuration, for reports
  enum Kind : uint8_t { kZeros, kReplicas, kWait } kind = kZeros;
  Stamp want;
  bool exact = true;
  std::vector<ServerId> servers;
  uint64_t length = 0;  // nothing but zeros from here on
};

}  // namespace cairn::client
