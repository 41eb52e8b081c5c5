// Keeps several requests of a command in flight, and hands their outcomes back in order.
//
// The window begins at one call and grows with each success, so a command in an outage sends one request.
//
// Thread-safety: one thread, which also runs every `done`.
#pragma once

#include <deque>
#include <functional>
#include <future>

#include "common/status.h"
#include "common/worker_pool.h"

namespace cairn::cli {

class OverlappedCalls {
 public:
  // An error that it returns is returned by Start or Drain, after all outstanding calls have ended.
  using Done = std::function<Status(const Status& outcome)>;

  Status Start(std::function<Status()> call, Done done);
  Status Drain() { return AwaitAtMost(0); }

 private:
  static constexpr size_t kMaxWindow = 64;
  struct Pending {
    std::future<Status> outcome;
    Done done;
  };

  Status AwaitAtMost(size_t count);

  std::deque<Pending> pending_;
  size_t window_ = 1;
  WorkerPool threads_{"calls", WorkerPool::OnDemand{kMaxWindow}};
};

}  // namespace cairn::cli
