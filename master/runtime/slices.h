// Long work of the core thread, a little at a time: whoever asks the master for something waits for one slice at most.
//
// Thread-safety: none; owned by the core thread.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>

#include "common/clock.h"
#include "master/runtime/timers.h"

namespace cairn::master {

class Slices {
 public:
  // Beside clients, the work gets a fifth or a half of the time. An idle master does not pause.
  enum class Pace : uint8_t { kBackground, kUrgent };

  // `step` does what takes well below a millisecond, and says whether more is left. All three must outlive this, and this the timers' last call.
  Slices(const Clock& clock, Timers& timers, std::function<bool()> step, Pace pace = Pace::kBackground)
      : clock_(clock), timers_(timers), step_(std::move(step)), pause_ns_(pace == Pace::kUrgent ? kSliceNanos : kPauseNanos) {}
  Slices(const Slices&) = delete;
  Slices& operator=(const Slices&) = delete;

  // Begins, if it is not under way, and goes on by itself until nothing is left.
  void Run() {
    if (!paused_) Slice();
  }

 private:
  static constexpr int64_t kSliceNanos = 2 * kNanosPerMilli;
  static constexpr int64_t kPauseNanos = 8 * kNanosPerMilli;
  static constexpr int kMaxSteps = 64;  // also where the clock stands still meanwhile

  void Slice() {
    const int64_t begin_ns = clock_.NowNanos();
    for (int steps = 0; steps < kMaxSteps && clock_.NowNanos() - begin_ns < kSliceNanos; ++steps) {
      if (!step_()) return;
      if (timers_.RoundIsSpent()) break;
    }
    paused_ = true;
    timers_.At(clock_.NowNanos() + (timers_.idle() ? 1 : pause_ns_), [this] {  // never in this round
      paused_ = false;
      Slice();
    });
  }

  const Clock& clock_;
  Timers& timers_;
  const std::function<bool()> step_;
  const int64_t pause_ns_;
  bool paused_ = false;
};

}  // namespace cairn::master
