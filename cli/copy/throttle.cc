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

uint64_t Throttle::StepBytes(uint64_t most) const {
  if (bytes_per_second_ == 0) return most;
  const uint64_t units = bytes_per_second_ / kThrottleStepsPerSecond / kThrottleUnitBytes;
  return std::clamp(units * kThrottleUnitBytes, kThrottleUnitBytes, most);
}

int64_t Throttle::Reserve(uint64_t bytes) {
  if (bytes_per_second_ == 0) return clock_->NowNanos();
  MutexLock lock(mu_);
  paid_until_ns_ = std::max(paid_until_ns_, clock_->NowNanos() - kThrottleStepNanos) +
                   static_cast<int64_t>(bytes * kNanosPerSecond / bytes_per_second_);
  return paid_until_ns_;
}

void Throttle::Wait(uint64_t bytes) {
  const int64_t until_ns = Reserve(bytes);
  for (int64_t now = clock_->NowNanos(); now < until_ns && !Interrupted(); now = clock_->NowNanos())
    std::this_thread::sleep_for(std::chrono::nanoseconds(std::min(until_ns - now, kThrottleStepNanos)));
}

}  // namespace cairn::cli
