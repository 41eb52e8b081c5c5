#include "common/worker_pool.h"

#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <system_error>
#include <utility>

namespace cairn {

WorkerPool::WorkerPool(const std::string& name, size_t threads, size_t max_queued, size_t threads_of_lane)
    : name_(name), max_running_(threads), max_queued_(max_queued), threads_of_lane_(threads_of_lane) {
  std::lock_guard lock(mu_);
  for (size_t i = 0; i < threads; ++i) AddThread();
}

WorkerPool::WorkerPool(const std::string& name, OnDemand threads)
    : name_(name), max_running_(threads.max_threads), max_queued_(SIZE_MAX), threads_of_lane_(SIZE_MAX), on_demand_(true) {}

bool WorkerPool::Staff() {
  if (stopping_ || free_threads_ >= queued_ || threads_.size() >= max_running_) return true;
  try {
    AddThread();
  } catch (const std::system_error&) {
    return !threads_.empty();  // those will come to it
  }
  return true;
}

void WorkerPool::Retire() {
  if (retired_.joinable()) retired_.join();  // it has released mu_ for the last time already
  const auto self = std::ranges::find(threads_, std::this_thread::get_id(), &std::thread::get_id);
  retired_ = std::move(*self);
  threads_.erase(self);
}

bool WorkerPool::Submit(std::function<void()> task) {
  std::lock_guard lock(mu_);
  Queue(std::move(task), 0);
  wake_.notify_one();
  return Staff();
}

bool WorkerPool::RetryThread() {
  std::lock_guard lock(mu_);
  return Staff();
}

void WorkerPool::AddThread() {
  threads_.emplace_back([this] {
    pthread_setname_np(pthread_self(), name_.substr(0, 15).c_str());
    Run();
  });
}

void WorkerPool::ReplaceBusyThreads() {
  std::lock_guard lock(mu_);
  if (stopping_) return;
  ++replacements_;
  written_off_ += std::exchange(running_, 0);
  while (threads_.size() < max_running_ + written_off_) AddThread();
  wake_.notify_all();
}

void WorkerPool::AddThreads(size_t count) {
  std::lock_guard lock(mu_);
  if (stopping_) return;
  max_running_ += count;
  for (size_t i = 0; i < count; ++i) AddThread();
}

void WorkerPool::WidenLane(int lane, size_t extra) {
  std::lock_guard lock(mu_);
  for (size_t& added = lanes_[lane].extra_threads; added < extra && !stopping_; ++added, ++max_running_) {
    try {
      AddThread();
    } catch (const std::system_error&) {
      return;  // the lane works with fewer
    }
  }
}

WorkerPool::~WorkerPool() { Stop(); }

void WorkerPool::Queue(std::function<void()> task, int lane) {
  lanes_[lane].queue.push_back({next_number_++, std::move(task)});
  ++queued_;
}

bool WorkerPool::TrySubmit(std::function<void()> task, int lane) {
  {
    std::lock_guard lock(mu_);
    if (stopping_ || lanes_[lane].queue.size() >= max_queued_) return false;
    Queue(std::move(task), lane);
    Staff();
  }
  wake_.notify_one();
  return true;
}

bool WorkerPool::TryStart(const std::function<void()>& task) {
  {
    std::lock_guard lock(mu_);
    if (stopping_ || queued_ >= free_threads_ || queued_ + running_ >= max_running_) return false;
    Queue(task, 0);
  }
  wake_.notify_one();
  return true;
}

void WorkerPool::Stop() {
  {
    std::lock_guard lock(mu_);
    stopping_ = true;
  }
  wake_.notify_all();
  for (std::thread& thread : threads_) {
    if (thread.joinable()) thread.join();
  }
  if (retired_.joinable()) retired_.join();
}

size_t WorkerPool::queued() const {
  std::lock_guard lock(mu_);
  return queued_;
}

WorkerPool::Lane* WorkerPool::NextLane() {
  if (running_ >= max_running_) return nullptr;
  Lane* next = nullptr;
  for (auto& [number, lane] : lanes_) {
    if (lane.queue.empty() || (lane.running - std::min(lane.running, lane.extra_threads) >= threads_of_lane_ && !stopping_)) continue;
    if (next == nullptr || lane.queue.front().number < next->queue.front().number) next = &lane;
  }
  return next;
}

void WorkerPool::Run() {
  std::unique_lock lock(mu_);
  while (true) {
    ++free_threads_;
    Lane* lane = nullptr;
    const auto has_work = [&] { return (lane = NextLane()) != nullptr || stopping_; };
    if (on_demand_) {
      if (!wake_.wait_for(lock, std::chrono::seconds(10), has_work)) Retire();
    } else {
      wake_.wait(lock, has_work);
    }
    --free_threads_;
    if (lane == nullptr) return;
    std::function<void()> task = std::move(lane->queue.front().run);
    lane->queue.pop_front();
    --queued_;
    ++lane->running;
    ++running_;
    const uint64_t replacements = replacements_;
    lock.unlock();
    task();
    task = nullptr;
    lock.lock();
    --lane->running;
    --(replacements == replacements_ ? running_ : written_off_);
  }
}

}  // namespace cairn
