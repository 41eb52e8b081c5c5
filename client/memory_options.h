// Lowers a client's defaults for a process with little memory.
#pragma once

#include <cstdint>

#include "client/client.h"
#include "common/memory_limit.h"

namespace cairn::client {

inline void FitToMemory(ClientOptions* options) {
  constexpr uint64_t kLeaseBytes = 1024;
  // Writes that wait for a quorum may take five times the limit.
  options->dirty_limit_bytes = WithinMemory(options->dirty_limit_bytes, 32);
  options->cache_bytes = WithinMemory(options->cache_bytes, 16);
  options->max_leases = WithinMemory(options->max_leases * kLeaseBytes, 16) / kLeaseBytes;
}

}  // namespace cairn::client
