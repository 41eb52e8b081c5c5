#include "client/io/waiter.h"

#include <chrono>

#include "client/interrupt.h"

namespace cairn::client {
namespace {

class ThreadWaiter final : public Waiter {
 public:
  void WaitFor(CondVar& changed, Mutex& mu, int64_t timeout_ns) override CAIRN_REQUIRES(mu) {
    changed.WaitFor(mu, std::chrono::nanoseconds(timeout_ns));
  }
  void NotifyAll(CondVar& changed) override { changed.NotifyAll(); }
  bool Interrupted() override { return ThreadInterrupted(); }
};

}  // namespace

Waiter* Waiter::ForThreads() {
  static auto* const waiter = new ThreadWaiter;
  return waiter;
}

}  // namespace cairn::client
