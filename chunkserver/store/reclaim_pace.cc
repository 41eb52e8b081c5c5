#include "chunkserver/store/reclaim_pace.h"

namespace cairn::chunkserver {
namespace {

constexpr int64_t kLeastWorkNanos = 2 * kNanosPerMilli;  // before a rest
constexpr int64_t kDiscardNanosPerMib = 250'000;         // measured on a virtual disk: 3 GiB in 0.8 s

}  // namespace

// A checkpoint has to wait until all is moved, so there is no rest when one is due.
void ReclaimPace::RestFromMoving() {
  const int64_t worked_ns = SystemClock::Get()->NowNanos() - moving_since_ns_;
  if (!rest_ || worked_ns < kLeastWorkNanos) return;
  bool due = false;
  {
    const WriteGuard lock(writer_);
    due = writer_.CheckpointDue();
  }
  if (!due) rest_(worked_ns);
  moving_since_ns_ = SystemClock::Get()->NowNanos();
}

// Rests only for these bytes, not for the preceding checkpoint: that may have taken seconds, and further
// checkpoints wait during the rest.
void ReclaimPace::RestFromGivingBack(uint64_t bytes) {
  moving_since_ns_ = SystemClock::Get()->NowNanos() - static_cast<int64_t>(bytes >> 20) * kDiscardNanosPerMib;
  RestFromMoving();
}

}  // namespace cairn::chunkserver
