// Background work and timers of the data path. Scheduler runs them on threads.
//
// Thread-safety: all methods may be called from any thread, with locks held: work never runs inside the call.
#pragma once

#include <cstdint>
#include <functional>

namespace cairn::client {

class Executor {
 public:
  using Work = std::function<void()>;

  virtual ~Executor() = default;
  // `work` may block. It always runs: a file that shuts down waits for it.
  virtual void Run(Work work) = 0;
  // `work` must not block. It may run late, or never if the executor ends first.
  virtual void RunAfter(int64_t delay_ms, Work work) = 0;
};

}  // namespace cairn::client
