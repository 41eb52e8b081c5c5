#include "cli/files/overlapped_calls.h"

#include <algorithm>
#include <atomic>
#include <memory>
#include <utility>

#include "cli/core/context.h"
#include "client/client.h"

namespace cairn::cli {

Status OverlappedCalls::Start(std::function<Status()> call, Done done) {
  struct Task {
    std::packaged_task<Status()> call;
    std::atomic<bool> taken{false};
  };
  const auto task = std::make_shared<Task>();
  task->call = std::packaged_task<Status()>(std::move(call));
  pending_.push_back({task->call.get_future(), std::move(done)});
  const auto run = [task] {
    const client::InterruptScope interruptible(Interrupted);
    if (!task->taken.exchange(true)) task->call();
  };
  if (window_ == 1 || !threads_.Submit(run)) run();
  return AwaitAtMost(window_ - 1);
}

Status OverlappedCalls::AwaitAtMost(size_t count) {
  Status first;
  for (; pending_.size() > (first.ok() ? count : 0); pending_.pop_front()) {
    const Status outcome = pending_.front().outcome.get();
    window_ = outcome.ok() ? std::min(window_ + 1, kMaxWindow) : 1;
    if (Status status = pending_.front().done(outcome); first.ok()) first = std::move(status);
  }
  return first;
}

}  // namespace cairn::cli
