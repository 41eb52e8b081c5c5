// Tells many callers from one, by how often a client's message arrives while an earlier one is being served.
// The core's busy time would not: a lone client can keep it half busy, and waits for every hand-off.
//
// Thread-safety: one thread at a time.
#pragma once

#include <cstdint>
#include <utility>

#include "common/clock.h"

namespace cairn::master {

class LoadGauge {
 public:
  void Arrived(int64_t now_ns) {
    if (now_ns - std::exchange(arrived_ns_, now_ns) > kIdleNanos) overlapping_ = 0;
    overlapping_ += ((std::exchange(serving_, true) ? 1 : 0) - overlapping_) / kMessagesAveraged;
    loaded_ = overlapping_ > (loaded_ ? kLeaveShare : kEnterShare);
  }
  void Served() { serving_ = false; }
  bool Loaded(int64_t now_ns) const { return loaded_ && now_ns - arrived_ns_ <= kIdleNanos; }

 private:
  static constexpr double kMessagesAveraged = 64;
  static constexpr double kEnterShare = 0.15;
  static constexpr double kLeaveShare = 0.08;
  static constexpr int64_t kIdleNanos = 2 * kNanosPerSecond;

  int64_t arrived_ns_ = 0;
  double overlapping_ = 0;  // a share of the recent messages
  bool serving_ = false;
  bool loaded_ = false;
};

}  // namespace cairn::master
