// The time as components see it. Both clocks are read once per round, so all decisions of a round agree on
// it.
//
// Thread-safety: core thread only, except clock().
#pragma once

#include <cstdint>

#include "common/clock.h"
#include "proto/cairn/types.pb.h"

namespace cairn::master {

class RoundClock {
 public:
  explicit RoundClock(const Clock& clock) : clock_(clock) {}

  void BeginRound() {
    now_ns_ = clock_.NowNanos();
    wall_ns_ = clock_.WallNanos();
  }

  // Monotonic and wall-clock nanoseconds at the beginning of the round.
  int64_t now() const { return now_ns_; }
  int64_t wall() const { return wall_ns_; }
  proto::Time TimeNow() const {
    proto::Time time;
    time.set_seconds(wall_ns_ / kNanosPerSecond);
    time.set_nanos(static_cast<uint32_t>(wall_ns_ % kNanosPerSecond));
    return time;
  }
  // The running clock, for measuring how long something takes.
  const Clock& clock() const { return clock_; }

  // Whether messages wait long in the inbox. Background jobs then start nothing that can wait.
  bool overloaded() const { return overloaded_; }
  void set_overloaded(bool overloaded) { overloaded_ = overloaded; }

 private:
  const Clock& clock_;
  int64_t now_ns_ = 0;
  int64_t wall_ns_ = 0;
  bool overloaded_ = false;
};

}  // namespace cairn::master
