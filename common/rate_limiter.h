// Holds the work of several threads to a number of bytes per second, by giving each piece a slot of time.
//
// Thread-safety: all methods may be called from any thread.
#pragma once

#include <atomic>
#include <cstdint>

#include "common/clock.h"
#include "common/mutex.h"

namespace cairn {

class RateLimiter {
 public:
  // Times on the clock. They may be in the past.
  struct Slot {
    int64_t begin_ns;  // all earlier bytes are paid for
    int64_t end_ns;    // these are too
  };

  // A rate of 0 is no limit. Idle time is saved up to `max_credit_ns`, which bounds the burst after a pause.
  RateLimiter(uint64_t bytes_per_second, const Clock* clock, int64_t max_credit_ns = 0)
      : bytes_per_second_(bytes_per_second),
        clock_(clock),
        max_credit_ns_(max_credit_ns),
        paid_until_ns_(clock->NowNanos()) {}

  uint64_t bytes_per_second() const { return bytes_per_second_; }
  // Forgives what was charged at another rate, and ends the waits of Take for it.
  void SetRate(uint64_t bytes_per_second);
  // Charges `bytes` without waiting.
  Slot Reserve(uint64_t bytes);
  // Charges `bytes`, and waits until their slot begins. False when it was stopped.
  bool Take(uint64_t bytes);
  // Waits for a time that Stop cuts short. False when it was stopped.
  bool Sleep(int64_t nanos);
  // Ends all present and future waits.
  void Stop();
  bool stopped() const;

 private:
  std::atomic<uint64_t> bytes_per_second_;
  const Clock* const clock_;
  const int64_t max_credit_ns_;
  mutable Mutex mu_;
  CondVar wake_;
  int64_t paid_until_ns_ CAIRN_GUARDED_BY(mu_);
  bool stopped_ CAIRN_GUARDED_BY(mu_) = false;
};

}  // namespace cairn
