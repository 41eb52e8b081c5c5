#include "common/rate_limiter.h"

#include <algorithm>
#include <chrono>

namespace cairn {

RateLimiter::Slot RateLimiter::Reserve(uint64_t bytes) {
  const int64_t now_ns = clock_->NowNanos();
  const uint64_t rate = bytes_per_second_;
  if (rate == 0) return {now_ns, now_ns};
  const double cost_ns = static_cast<double>(bytes) * kNanosPerSecond / static_cast<double>(rate);
  const MutexLock lock(mu_);
  const int64_t begin_ns = std::max(paid_until_ns_, now_ns - max_credit_ns_);
  paid_until_ns_ = begin_ns + static_cast<int64_t>(cost_ns);
  return {begin_ns, paid_until_ns_};
}

bool RateLimiter::Take(uint64_t bytes) {
  const uint64_t rate = bytes_per_second_;
  const Slot slot = Reserve(bytes);
  for (int64_t left_ns = slot.begin_ns - clock_->NowNanos(); left_ns > 0 && rate == bytes_per_second_;
       left_ns -= kNanosPerSecond) {
    if (!Sleep(std::min(left_ns, kNanosPerSecond))) break;
  }
  return !stopped();
}

void RateLimiter::SetRate(uint64_t bytes_per_second) {
  const MutexLock lock(mu_);
  if (bytes_per_second_.exchange(bytes_per_second) != bytes_per_second) paid_until_ns_ = clock_->NowNanos();
}

bool RateLimiter::Sleep(int64_t nanos) {
  using std::chrono::steady_clock;
  std::chrono::nanoseconds left(nanos);
  const auto deadline = steady_clock::now() + left;
  const MutexLock lock(mu_);
  while (!stopped_ && left.count() > 0 && wake_.WaitFor(mu_, left)) left = deadline - steady_clock::now();
  return !stopped_;
}

void RateLimiter::Stop() {
  const MutexLock lock(mu_);
  stopped_ = true;
  wake_.NotifyAll();
}

bool RateLimiter::stopped() const {
  const MutexLock lock(mu_);
  return stopped_;
}

}  // namespace cairn
