#include "client/session/master_clock.h"

#include <algorithm>

namespace cairn::client {
namespace {

// By 500 ppm, the most by which the kernel's NTP code corrects a clock's frequency.
int64_t Slowed(int64_t monotonic_ns) { return monotonic_ns - monotonic_ns / 2'000; }

}  // namespace

int64_t MasterClock::WallNanos() const {
  const int64_t offset_ns = offset_ns_;
  if (offset_ns == kUnknown || !rules_.Hold(ServiceRule::kWritesUseMasterClock)) return local_->WallNanos();
  return Slowed(NowNanos()) + offset_ns;
}

void MasterClock::Heard(int64_t wall_ns) {
  if (wall_ns > 0) offset_ns_ = std::max(offset_ns_.load(), wall_ns - Slowed(NowNanos()));
}

void MasterClock::Answered(int64_t wall_ns, int64_t asked_ns) {
  if (wall_ns <= 0) {
    offset_ns_ = kUnknown;
  } else if (wall_ns - Slowed(asked_ns) < offset_ns_) {
    offset_ns_ = wall_ns - Slowed(NowNanos());
  } else {
    Heard(wall_ns);
  }
}

}  // namespace cairn::client
