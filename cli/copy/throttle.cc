#include "cli/copy/throttle.h"

#include <algorithm>
#include <chrono>
#include <thread>

#include "cli/core/context.h"

namespace cairn::cli {
namespace {

constexpr int kThrottleStepsPerSecond = 10;
constexpr int64_t kThrottleStepNanos = kNanosPerSecond / kThrottleStepsPerSecond;
constexpr uint64_t kThrottleUnitBytes = 4096;

}  // namespace

Throttle::Throttle(uint64_t bytes_per_second, const Clock* clock)
    : clock_(clock), limiter_(bytes_per_second, clock, kThrottleStepNanos) {}

uint64_t Throttle::StepBytes(uint64_t most) const {
  if (limiter_.bytes_per_second() == 0) return most;
  const uint64_t units = limiter_.bytes_per_second() / kThrottleStepsPerSecond / kThrottleUnitBytes;
  return std::clamp(units * kThrottleUnitBytes, kThrottleUnitBytes, most);
}

void Throttle::Wait(uint64_t bytes) {
  const int64_t until_ns = Reserve(bytes);
  for (int64_t now = clock_->NowNanos(); now < until_ns && !Interrupted(); now = clock_->NowNanos())
    std::this_thread::sleep_for(std::chrono::nanoseconds(std::min(until_ns - now, kThrottleStepNanos)));
}

}  // namespace cairn::cli
