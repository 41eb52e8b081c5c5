// How the data path blocks its caller. Production waits on the condition variable; tests can hold a waiter.
//
// Thread-safety: all methods may be called from any thread.
#pragma once

#include <cstdint>

#include "common/mutex.h"

namespace cairn::client {

class Waiter {
 public:
  virtual ~Waiter() = default;
  // Releases `mu` until `changed` is notified or the time has passed. May return early. The caller holds no
  // other lock of the data path.
  virtual void WaitFor(CondVar& changed, Mutex& mu, int64_t timeout_ns) CAIRN_REQUIRES(mu) = 0;
  // Never blocks; locks may be held.
  virtual void NotifyAll(CondVar& changed) = 0;
  // Whether the caller's request was interrupted (InterruptScope). Called without locks.
  virtual bool Interrupted() = 0;

  // Blocks real threads. Has no state and is never destroyed.
  static Waiter* ForThreads();
};

}  // namespace cairn::client
