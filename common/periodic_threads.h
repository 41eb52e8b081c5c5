// Threads that sleep between rounds of work, and stop together:
//
//   threads_.Start([this] { while (threads_.Sleep(kNanosPerSecond)) Work(); });
//
// Declare it after the members that the threads use, so that its destructor joins them first.
//
// Thread-safety: Sleep and stopping from any thread; the rest from the owner's.
#pragma once

#include <functional>
#include <vector>

#include "common/rate_limiter.h"
#include "common/threads.h"

namespace cairn {

class PeriodicThreads {
 public:
  ~PeriodicThreads() { Stop(); }

  // If the system refuses a thread, Start throws and StartIfPossible does nothing.
  void Start(std::function<void()> loop) { threads_.emplace_back(std::move(loop)); }
  void StartIfPossible(std::function<void()> loop) { threads_.push_back(StartThread(std::move(loop))); }

  // Returns false as soon as Stop has been called.
  bool Sleep(int64_t nanos) { return sleeper_.Sleep(nanos); }
  bool stopping() const { return sleeper_.stopped(); }

  void Stop() {
    sleeper_.Stop();
    for (std::thread& thread : threads_) {
      if (thread.joinable()) thread.join();
    }
  }

 private:
  RateLimiter sleeper_{0, SystemClock::Get()};
  std::vector<std::thread> threads_;
};

}  // namespace cairn
