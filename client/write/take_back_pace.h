// How soon a member that was left out may be taken back into a chunk that is being written.
//
// Each time costs the writer a moment in which its fsync waits. The first attempt may come at once. A member that has to be taken back again
// soon after (its disk is full, it is too slow) waits twice as long each time, from a second up to a minute; one that was good for much
// longer than it had to wait starts anew.
// Thread-safety: none.
#pragma once

#include <cstdint>

#include "common/backoff.h"
#include "common/clock.h"

namespace cairn::client {

class TakeBackPace {
 public:
  static constexpr int64_t kFirstNanos = kNanosPerSecond;
  static constexpr int64_t kLongestNanos = 60 * kNanosPerSecond;
  static constexpr int64_t kForgivenAfter = 4;  // so many times the last pause

  bool Due(int64_t now_ns) const { return now_ns >= next_ns_; }
  void Attempted(int64_t now_ns) {
    const bool forgiven = pause_ns_ == 0 || now_ns - next_ns_ >= kForgivenAfter * pause_ns_;
    pause_ns_ = Backoff{kFirstNanos, kLongestNanos}.Next(forgiven ? 0 : pause_ns_);
    next_ns_ = now_ns + pause_ns_;
  }

 private:
  int64_t next_ns_ = 0;
  int64_t pause_ns_ = 0;
};

}  // namespace cairn::client
