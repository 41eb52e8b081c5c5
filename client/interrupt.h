// How a caller waits inside the client library: interruptibly (see InterruptScope in client/client.h), and
// without the timeouts of one call adding up.
//
//   const int64_t limit_ms = TimeLeftMs(options.request_timeout_ms);
//   while (!done) {
//     AboutToWait(Awaited::kMaster);
//     changed.WaitFor(mu, 50ms);
//     if (ThreadInterrupted()) return kInterrupted;
//     if (limit_ms have passed) { ChargeFailedWait(limit_ms); return kTimeout; }
//   }
//
// Only failed waits are charged: a call that makes slow progress keeps its full timeouts.
//
// Thread-safety: concerns the calling thread only.
#pragma once

#include <cstdint>

#include "common/status.h"

namespace cairn::client {

enum class Awaited : uint8_t { kOtherCall, kMaster, kChunkservers, kLease };

// One call of an application, which may span several calls of the Client. Without a scope, every wait gets
// its full timeout.
class CallScope {
 public:
  // `failed_ms`: how long the application's call has already waited in vain.
  explicit CallScope(int64_t failed_ms = 0);
  ~CallScope();
  CallScope(const CallScope&) = delete;
  CallScope& operator=(const CallScope&) = delete;

  int64_t failed_ms() const { return failed_ms_; }
  // The object of the latest wait.
  Awaited awaited() const { return awaited_; }

 private:
  friend void AboutToWait(Awaited awaited);
  friend void ChargeFailedWait(int64_t waited_ms);

  CallScope* const outer_;
  int64_t failed_ms_;
  Awaited awaited_ = Awaited::kOtherCall;
};

// True when an InterruptScope of this thread is active and its function says so. Cheap enough to be asked on
// each wake-up of a wait; a wait should wake at least every 100 ms to ask.
bool ThreadInterrupted();

// Tells the scopes of this thread, so that others can do what it would have done meanwhile, and so that the
// mount can report what it waits for.
void AboutToWait(Awaited awaited = Awaited::kOtherCall);

// `timeout_ms` less the failed waits of this call, but enough for a healthy peer to answer.
int64_t TimeLeftMs(int64_t timeout_ms);
void ChargeFailedWait(int64_t waited_ms);

// A long wait of this thread has come closer to its end. An InterruptScope can watch the count.
void NoteThreadProgress();
uint64_t ThreadProgress();

// Sleeps before attempt number `attempt` to take a lock, longer each time. Fails with kInterrupted.
Status PauseForLock(int attempt);

// Takes a deferred std::unique_lock or std::shared_lock whose holder may be waiting for the network.
template <typename Lock>
Status LockInterruptibly(Lock& lock) {
  for (int attempt = 0; !lock.try_lock(); ++attempt) CAIRN_RETURN_IF_ERROR(PauseForLock(attempt));
  return Status::Ok();
}

}  // namespace cairn::client
