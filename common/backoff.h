// Exponential back-off: pauses that double from `first` up to `longest`. The caller keeps the previous pause
// or a count of failures, and decides when to start over. There is no jitter, so simulations replay exactly.
//
//   constexpr Backoff<int64_t> kRetryMs{50, 1000};
//   pause_ms = kRetryMs.Next(pause_ms);    0, 50, 100, ... 800, 1000, 1000
//
// Thread-safety: an immutable value.
#pragma once

#include <algorithm>
#include <cstdint>

namespace cairn {

// Duration is an integer or a std::chrono::duration, and never negative.
template <typename Duration>
struct Backoff {
  Duration first;
  Duration longest;

  // The pause that follows `previous`. Zero starts over.
  constexpr Duration Next(Duration previous) const {
    if (previous > longest / 2) return longest;
    return std::min(std::max<Duration>(2 * previous, first), longest);
  }

  // The pause that follows `earlier_pauses` others.
  constexpr Duration After(uint64_t earlier_pauses) const {
    constexpr uint64_t kMaxDoublings = 64;
    Duration pause = Next(Duration{});
    for (uint64_t i = 0; i < std::min(earlier_pauses, kMaxDoublings); ++i) pause = Next(pause);
    return pause;
  }
};

template <typename Duration>
Backoff(Duration, Duration) -> Backoff<Duration>;

}  // namespace cairn
