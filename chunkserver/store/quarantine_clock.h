// Decides which quarantines have expired. Their ends are stored as wall-clock times, but a wall clock that
// jumps forward must not shorten them.
//
// A forward jump is subtracted for one quarantine period, after which every earlier quarantine is over
// anyway. A jump while the process was down cannot be seen, so nothing expires soon after a start.
//
// Thread-safety: one thread at a time.
#pragma once

#include <algorithm>
#include <cstdint>

namespace cairn::chunkserver {

class QuarantineClock {
 public:
  static constexpr uint64_t kGraceSeconds = 3600;

  QuarantineClock(uint64_t period_s, uint64_t wall_s, uint64_t steady_s)
      : period_s_(period_s), started_s_(steady_s), wall_s_(wall_s), steady_s_(steady_s) {}

  // Quarantines that end at or before the returned wall-clock time have expired.
  uint64_t ExpiredUpTo(uint64_t wall_s, uint64_t steady_s) {
    if (period_s_ == 0) return UINT64_MAX;
    if (steady_s - jumped_at_s_ >= period_s_) jumped_by_s_ = 0;
    const uint64_t expected_s = wall_s_ + (steady_s - steady_s_);
    if (wall_s > expected_s + kToleranceSeconds) {
      jumped_by_s_ += wall_s - expected_s;
      jumped_at_s_ = steady_s;
    }
    wall_s_ = wall_s;
    steady_s_ = steady_s;
    if (steady_s - started_s_ < std::min(period_s_, kGraceSeconds)) return 0;
    return wall_s - std::min(wall_s, jumped_by_s_);
  }

 private:
  static constexpr uint64_t kToleranceSeconds = 5;

  const uint64_t period_s_;
  const uint64_t started_s_;
  uint64_t wall_s_;  // both clocks at the previous call
  uint64_t steady_s_;
  uint64_t jumped_by_s_ = 0;
  uint64_t jumped_at_s_ = 0;  // by the steady clock
};

}  // namespace cairn::chunkserver
