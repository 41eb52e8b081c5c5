// The rest that scrubbing and disk drains take for the sake of clients.
//
// Thread-safety: any thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>

#include "common/rate_limiter.h"

namespace cairn::chunkserver {

// Whether clients are being served. Empty: they never are.
using ClientsActive = std::function<bool()>;

// Sleeps for `nanos`, or until the clients pause.
inline void RestBesideClients(const ClientsActive& active, int64_t nanos, RateLimiter& sleeper) {
  constexpr int64_t kStepNanos = 100 * kNanosPerMilli;
  constexpr int64_t kLongestNanos = 10 * kNanosPerSecond;  // a stall says little about the next step
  for (nanos = std::min(nanos, kLongestNanos); nanos > 0 && active && active(); nanos -= kStepNanos) {
    if (!sleeper.Sleep(std::min(nanos, kStepNanos))) return;
  }
}

}  // namespace cairn::chunkserver
