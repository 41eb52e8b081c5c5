#include "master/runtime/silence_clock.h"

#include <algorithm>

#include "common/clock.h"

namespace cairn::master {
namespace {

// A longer gap between two rounds means that the process or its disk stood still.
constexpr int64_t kPauseNanos = kNanosPerSecond;
constexpr int64_t kMaxLeasesBehind = 6;

}  // namespace

void SilenceClock::OnRound(int64_t now_ns, int64_t pause_ns) {
  if (pause_ns > kPauseNanos) listens_again_ns_ = now_ns + std::min(pause_ns, lease_ns_);
}

void SilenceClock::OnServed(int64_t now_ns, size_t events, uint64_t arrived) {
  events_taken_ += events;
  if (events_taken_ == arrived) taken_ns_ = now_ns;
  if (events_taken_ >= backlog_.events) {
    taken_ns_ = std::max(taken_ns_, backlog_.since_ns);
    backlog_ = {.events = arrived, .since_ns = now_ns};
  }
  const int64_t heard_ns = CatchingUp(now_ns) ? heard_ns_ : std::max(heard_ns_, taken_ns_);
  // Bound the lag, so that an overloaded master still detects dead peers.
  heard_ns_ = std::max(heard_ns, now_ns - kMaxLeasesBehind * lease_ns_);
}

}  // namespace cairn::master
