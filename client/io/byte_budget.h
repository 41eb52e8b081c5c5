// A bound on bytes held in memory by all files of a client together. One bounds dirty data (written, not yet
// confirmed by W replicas): a writer that would exceed it waits until others drained, and data drains by
// itself, because every file starts sending what it holds after a short idle at the latest. Another one
// bounds clean data that was read ahead. Thread-safety: all methods may be called from any thread.
#pragma once

#include <cstdint>

#include "client/io/waiter.h"
#include "common/clock.h"
#include "common/mutex.h"
#include "common/status.h"

namespace cairn::client {

class ByteBudget {
 public:
  explicit ByteBudget(uint64_t limit_bytes, const Clock* clock = SystemClock::Get(), Waiter* waiter = Waiter::ForThreads())
      : limit_bytes_(limit_bytes), clock_(clock), waiter_(waiter) {}
  ByteBudget(const ByteBudget&) = delete;
  ByteBudget& operator=(const ByteBudget&) = delete;

  // Takes `bytes`, waiting while the bound would be exceeded; a request larger than the bound passes alone.
  // kTimeout after timeout_ms, kInterrupted (see InterruptScope).
  Status Acquire(uint64_t bytes, int64_t timeout_ms);
  // Takes `bytes` if the bound allows it.
  bool TryAcquire(uint64_t bytes);
  // Takes `bytes` even beyond the bound, for a holder that cannot release anything without them.
  void Overdraw(uint64_t bytes);
  void Release(uint64_t bytes);
  // Of what was taken, `bytes` will stay for long (no write quorum): others get their room. Such bytes have a bound of their own, kAsideLimits
  // times as large; false: it is reached, and nothing changed.
  bool SetAside(uint64_t bytes);
  void ReleaseAside(uint64_t bytes);

  uint64_t used_bytes() const;
  uint64_t limit_bytes() const { return limit_bytes_; }

 private:
  bool FitsLocked(uint64_t bytes) const { return used_bytes_ == 0 || used_bytes_ + bytes <= limit_bytes_; }

  static constexpr uint64_t kAsideLimits = 4;

  const uint64_t limit_bytes_;
  const Clock* const clock_;
  Waiter* const waiter_;

  mutable Mutex mu_;
  CondVar released_;
  // guarded by mu_:
  uint64_t used_bytes_ = 0;
  uint64_t aside_bytes_ = 0;  // not in used_bytes_
};

}  // namespace cairn::client
