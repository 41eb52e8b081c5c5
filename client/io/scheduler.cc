#include "client/io/scheduler.h"

#include <utility>

namespace cairn::client {
namespace {
using std::chrono::steady_clock;

constexpr int64_t kThreadRetryMs = 50;

// Up to a quarter of the delay later, on a grid: what a thousand files arm in turn comes due together and wakes one thread once.
steady_clock::time_point DueTime(int64_t delay_ms) {
  const steady_clock::duration grid = std::chrono::milliseconds(delay_ms) / 4 + std::chrono::nanoseconds(1);
  const auto at = (steady_clock::now() + std::chrono::milliseconds(delay_ms)).time_since_epoch();
  return steady_clock::time_point((at + grid - steady_clock::duration(1)) / grid * grid);
}
}  // namespace

Scheduler::Scheduler(size_t max_threads) : workers_("worker", WorkerPool::OnDemand{max_threads}), timer_([this] { TimerLoop(); }) {}

Scheduler::~Scheduler() {
  {
    std::lock_guard lock(mu_);
    stopping_ = true;
    due_.clear();
  }
  timer_changed_.notify_all();
  timer_.join();
  workers_.Stop();
}

void Scheduler::Run(Work work) {
  if (!workers_.Submit(std::move(work))) RetryThreadLater();
}

void Scheduler::RetryThreadLater() {
  RunAfter(kThreadRetryMs, [this] {
    if (!workers_.RetryThread()) RetryThreadLater();
  });
}

void Scheduler::RunAfter(int64_t delay_ms, Work work) {
  std::lock_guard lock(mu_);
  if (stopping_) return;
  auto it = due_.emplace(DueTime(delay_ms), std::move(work));
  if (it == due_.begin()) timer_changed_.notify_one();
}

void Scheduler::TimerLoop() {
  std::unique_lock lock(mu_);
  while (!stopping_) {
    if (due_.empty()) {
      timer_changed_.wait(lock);
      continue;
    }
    const auto at = due_.begin()->first;
    if (steady_clock::now() < at) {
      timer_changed_.wait_until(lock, at);
      continue;
    }
    Work work = std::move(due_.begin()->second);
    due_.erase(due_.begin());
    lock.unlock();
    work();
    work = nullptr;
    lock.lock();
  }
}

}  // namespace cairn::client
