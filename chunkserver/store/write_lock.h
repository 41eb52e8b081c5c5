// The lock that serializes the changes of a store.
//
// A disk's queue takes it again right after each write. With a plain mutex the master's commands and the
// hang probe would starve, so a thread that has waited for a millisecond goes first.
//
// Thread-safety: as std::timed_mutex.
#pragma once

#include <atomic>
#include <chrono>
#include <mutex>

namespace cairn::chunkserver {

class WriteLock {
 public:
  // ThreadSanitizer does not know the call behind timed waits on the steady clock.
  using WaitClock = std::chrono::system_clock;

  void lock() {
    bool locked = try_lock();
    while (!locked) locked = try_lock_until(WaitClock::now() + std::chrono::hours(1));
  }
  bool try_lock() { return !starving_ && Count(mu_.try_lock()); }
  bool try_lock_until(WaitClock::time_point deadline) {
    const std::unique_lock first(turnstile_, deadline);
    if (!first) return false;
    bool locked = mu_.try_lock_until(WaitClock::now() + std::chrono::milliseconds(1));
    if (!locked) {
      starving_ = true;
      locked = mu_.try_lock_until(deadline);
      starving_ = false;
    }
    return Count(locked);
  }
  void unlock() {
    --Held();
    mu_.unlock();
  }

  bool starving() const { return starving_; }
  // Of any store. Steps that grow with the disk assert the opposite.
  static bool HeldByThisThread() { return Held() > 0; }

 private:
  static int& Held() {
    thread_local int held = 0;
    return held;
  }
  static bool Count(bool locked) {
    if (locked) ++Held();
    return locked;
  }

  std::timed_mutex turnstile_;  // held by the first waiter
  std::timed_mutex mu_;
  std::atomic<bool> starving_{false};
};

}  // namespace cairn::chunkserver
