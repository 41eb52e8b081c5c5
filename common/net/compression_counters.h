// Counts the payloads that a process sent or received compressed.
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <cstdint>

namespace cairn::net {

struct CompressionCounters {
  std::atomic<uint64_t> plain_bytes{0};
  std::atomic<uint64_t> saved_bytes{0};

  void Add(uint64_t plain, uint64_t compressed) {
    plain_bytes.fetch_add(plain, std::memory_order_relaxed);
    saved_bytes.fetch_add(plain - compressed, std::memory_order_relaxed);
  }
};

}  // namespace cairn::net
