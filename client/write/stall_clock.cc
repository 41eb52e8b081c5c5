#include "client/write/stall_clock.h"

#include <utility>

#include "client/interrupt.h"

namespace cairn::client {

bool StallClock::Expired(int64_t progress_ns, int64_t timeout_ms) {
  ticker_.Arm();  // it notices a pause
  const int64_t now = monitor_.Now();
  const uint64_t advances = master_.ForkAdvances();
  if (std::exchange(fork_advances_, advances) != advances) fork_advanced_ns_ = now;
  int64_t waited = Waited(progress_ns, now);
  if (waited < std::min(timeout_ms, WriteTicker::kTickMs) * kNanosPerMilli) return false;
  if (master_.Away()) {
    master_away_ns_ = now;
    timeout_ms = std::max(timeout_ms, options_.master_timeout_ms);
  } else {
    waited = std::min(waited, now - master_away_ns_);
  }
  const int64_t limit_ms = TimeLeftMs(timeout_ms);
  if (waited < limit_ms * kNanosPerMilli) return false;
  ChargeFailedWait(limit_ms);
  return true;
}

}  // namespace cairn::client
