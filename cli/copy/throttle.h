// Holds all threads of a copy to one rate (--bwlimit). Idle time earns credit for one step at most, so no
// burst follows a pause.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>

#include "common/clock.h"
#include "common/rate_limiter.h"

namespace cairn::cli {

class Throttle {
 public:
  // 0: no limit.
  explicit Throttle(uint64_t bytes_per_second, const Clock* clock = SystemClock::Get());

  // How much to move between two calls of Wait: a multiple of 4 KiB, up to `most`.
  uint64_t StepBytes(uint64_t most) const;
  // Charges `bytes`, and returns the time on the clock by which the rate allows them.
  int64_t Reserve(uint64_t bytes) { return limiter_.Reserve(bytes).end_ns; }
  // Sleeps until that time or a signal.
  void Wait(uint64_t bytes);

 private:
  const Clock* const clock_;
  RateLimiter limiter_;
};

}  // namespace cairn::cli
