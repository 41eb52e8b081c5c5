// Limits the bytes that a client reads twice to a fiftieth of those that it reads. On a full link every read
// is late, and asking a second replica only makes the others later.
//
// A read may be hedged after eight times the usual latency, and at least 100 ms. It needs no budget if the
// server has been silent for a second, or for that delay while the link is idle or the server is distrusted.
//
// Thread-safety: all methods may be called from any thread.
#pragma once

#include <algorithm>
#include <cstdint>

#include "common/mutex.h"

namespace cairn::client {

class HedgeBudget {
 public:
  static constexpr uint64_t kBytesPerHedgedByte = 50;
  static constexpr uint64_t kFirstBytes = 1u << 20;
  static constexpr uint64_t kMaxBytes = 4u << 20;

  void OnRead(uint64_t bytes) {
    const MutexLock lock(mu_);
    bytes_ = std::min(kMaxBytes, bytes_ + bytes / kBytesPerHedgedByte);
  }
  bool TrySpend(uint64_t bytes) {
    const MutexLock lock(mu_);
    if (bytes > bytes_) return false;
    bytes_ -= bytes;
    return true;
  }

 private:
  Mutex mu_;
  uint64_t bytes_ CAIRN_GUARDED_BY(mu_) = kFirstBytes;
};

}  // namespace cairn::client
