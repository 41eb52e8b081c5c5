// Holds all threads of a copy to one rate (--bwlimit). Idle time earns credit for one step at most, so no
// burst follows a pause.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>

#include "common/clock.h"
#include "common/mutex.h"

namespace cairn::cli {

class Throttle {
 public:
  // 0: no limit.
  explicit Throttle(uint64_t bytes_per_second, const Clock* clock = SystemClock::Get())
      : bytes_per_second_(bytes_per_second), clock_(clock), paid_until_ns_(clock->NowNanos()) {}

  // How much to move between two calls of Wait: a multiple of 4 KiB, up to `most`.
  uint64_t StepBytes(uint64_t most) const;
  // Charges `bytes`, and returns the time on the clock by which the rate allows them.
  int64_t Reserve(uint64_t bytes);
  // Sleeps until that time or a signal.
  void Wait(uint64_t bytes);

 private:
  const uint64_t bytes_per_second_;
  const Clock* const clock_;
  Mutex mu_;
  int64_t paid_until_ns_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::cli
