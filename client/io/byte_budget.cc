#include "client/io/byte_budget.h"

#include <algorithm>
#include <string>

#include "client/interrupt.h"
#include "common/check.h"

namespace cairn::client {
namespace {
constexpr int64_t kInterruptPollNanos = 50 * kNanosPerMilli;
}  // namespace

Status ByteBudget::Acquire(uint64_t bytes, int64_t timeout_ms) {
  const auto deadline = clock_->NowNanos() + timeout_ms * kNanosPerMilli;
  MutexLock lock(mu_);
  while (!FitsLocked(bytes)) {
    if (clock_->NowNanos() >= deadline) {
      return Status(StatusCode::kTimeout, "no room for buffered data for " + std::to_string(timeout_ms) +
                                              " ms: " + std::to_string(used_bytes_) + " of " +
                                              std::to_string(limit_bytes_) + " bytes are not yet confirmed");
    }
    mu_.unlock();
    AboutToWait();
    const bool interrupted = waiter_->Interrupted();
    mu_.lock();
    if (interrupted) return Status(StatusCode::kInterrupted, "interrupted while waiting to buffer a write");
    if (FitsLocked(bytes)) break;  // released while the lock was away
    waiter_->WaitFor(released_, mu_, std::clamp<int64_t>(deadline - clock_->NowNanos(), 0, kInterruptPollNanos));
  }
  used_bytes_ += bytes;
  return Status::Ok();
}

bool ByteBudget::TryAcquire(uint64_t bytes) {
  MutexLock lock(mu_);
  if (!FitsLocked(bytes)) return false;
  used_bytes_ += bytes;
  return true;
}

void ByteBudget::Overdraw(uint64_t bytes) {
  MutexLock lock(mu_);
  used_bytes_ += bytes;
}

void ByteBudget::Release(uint64_t bytes) {
  {
    MutexLock lock(mu_);
    CAIRN_CHECK(bytes <= used_bytes_, "more bytes released than were taken");
    used_bytes_ -= bytes;
  }
  waiter_->NotifyAll(released_);
}

bool ByteBudget::SetAside(uint64_t bytes) {
  {
    MutexLock lock(mu_);
    if (aside_bytes_ + bytes > kAsideLimits * limit_bytes_) return false;
    aside_bytes_ += bytes;
  }
  Release(bytes);
  return true;
}

void ByteBudget::ReleaseAside(uint64_t bytes) {
  MutexLock lock(mu_);
  CAIRN_CHECK(bytes <= aside_bytes_, "more bytes released than were set aside");
  aside_bytes_ -= bytes;
}

uint64_t ByteBudget::used_bytes() const {
  MutexLock lock(mu_);
  return used_bytes_;
}

}  // namespace cairn::client
