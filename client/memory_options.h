// Fits a client's default buffers to the process's cores and memory.
#pragma once

#include <cstdint>

#include "client/client.h"
#include "common/cpu_limit.h"
#include "common/memory_limit.h"

namespace cairn::client {

// One stream needs two payloads in flight for each lane.
inline void GrowWithCores(ClientOptions* options) {
  constexpr uint64_t kMemoryPerFactor = 4ULL << 30;
  const uint64_t factor = std::min<uint64_t>(BulkThreads() / 4, UsableMemoryBytes() / kMemoryPerFactor);
  for (uint64_t* bytes : {&options->window_bytes, &options->read_ahead_bytes, &options->dirty_limit_bytes,
                          &options->cache_bytes})
    *bytes *= std::max<uint64_t>(1, factor);
}

inline void FitToMemory(ClientOptions* options) {
  GrowWithCores(options);
  constexpr uint64_t kLeaseBytes = 1024;
  // Writes that wait for a quorum may take five times the limit.
  options->dirty_limit_bytes = WithinMemory(options->dirty_limit_bytes, 32);
  options->cache_bytes = WithinMemory(options->cache_bytes, 16);
  options->max_leases = WithinMemory(options->max_leases * kLeaseBytes, 16) / kLeaseBytes;
}

}  // namespace cairn::client
