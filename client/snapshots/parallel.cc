#include "client/snapshots/parallel.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <thread>
#include <utility>

#include "client/client.h"
#include "client/interrupt.h"
#include "common/mutex.h"
#include "common/threads.h"

namespace cairn::client {
namespace {

constexpr size_t kParallelFiles = 32;

class TaskGroup {
 public:
  explicit TaskGroup(const std::vector<std::function<Status()>>& tasks) : tasks_(tasks) {}

  void Work() {
    const InterruptScope scope([this] { return failed_.load(); });
    for (size_t i = next_++; i < tasks_.size() && !failed_; i = next_++) {
      Status status = tasks_[i]();
      MutexLock lock(mu_);
      if (!status.ok()) Fail(std::move(status));
      if (++done_ == tasks_.size() || failed_) ended_.NotifyOne();
    }
  }

  Status Wait() {
    MutexLock lock(mu_);
    while (done_ < tasks_.size() && !failed_) {
      ended_.WaitFor(mu_, std::chrono::milliseconds(50));
      if (ThreadInterrupted()) Fail({StatusCode::kInterrupted, "interrupted"});
    }
    return first_error_;
  }

 private:
  void Fail(Status status) CAIRN_REQUIRES(mu_) {
    if (!failed_.exchange(true)) first_error_ = std::move(status);
  }

  const std::vector<std::function<Status()>>& tasks_;
  std::atomic<size_t> next_{0};
  std::atomic<bool> failed_{false};
  Mutex mu_;
  CondVar ended_;
  size_t done_ CAIRN_GUARDED_BY(mu_) = 0;
  Status first_error_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace

Status RunInParallel(const std::vector<std::function<Status()>>& tasks) {
  TaskGroup group(tasks);
  std::vector<std::thread> threads;
  while (tasks.size() > 1 && threads.size() < std::min(tasks.size(), kParallelFiles)) {
    std::thread thread = StartThread([&group] { group.Work(); });
    if (!thread.joinable()) break;
    threads.push_back(std::move(thread));
  }
  if (threads.empty()) group.Work();
  Status status = group.Wait();
  for (std::thread& thread : threads) thread.join();
  return status;
}

}  // namespace cairn::client
