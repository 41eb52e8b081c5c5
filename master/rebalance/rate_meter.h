// How fast a count has grown lately: over ten seconds, or over its last few steps if those are rarer.
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>

#include "common/clock.h"

namespace cairn::master {

class RateMeter {
 public:
  // Call periodically.
  void Update(int64_t now_ns, uint64_t count) {
    now_ns_ = now_ns;
    if (steps_.empty() || count != steps_.back().count) steps_.push_back({now_ns, count});
    while (steps_.size() > kLeastSteps && steps_[1].at_ns <= now_ns - kWindowNanos) steps_.pop_front();
  }

  // 0 once the next step is long overdue.
  uint64_t per_second() const {
    if (steps_.size() < 2) return 0;
    const int64_t span_ns = steps_.back().at_ns - steps_.front().at_ns;
    const int64_t usual_ns = span_ns / static_cast<int64_t>(steps_.size() - 1);
    if (still_ns() > kWindowNanos + 2 * usual_ns) return 0;
    const int64_t overdue_ns = std::max<int64_t>(0, still_ns() - usual_ns);
    return static_cast<uint64_t>(static_cast<double>(steps_.back().count - steps_.front().count) * 1e9 /
                                 static_cast<double>(span_ns + overdue_ns + 1));
  }
  // Since the count last grew.
  int64_t still_ns() const { return steps_.empty() ? 0 : now_ns_ - steps_.back().at_ns; }

 private:
  static constexpr int64_t kWindowNanos = 10 * kNanosPerSecond;
  static constexpr size_t kLeastSteps = 4;
  struct Step {
    int64_t at_ns;
    uint64_t count;
  };

  std::deque<Step> steps_;
  int64_t now_ns_ = 0;
};

}  // namespace cairn::master
