// Threads for what waits for requests that the session's own threads serve: dropping pages from the kernel, for example. Started when they
// are first needed. Thread-safety: any thread.
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

namespace cairn::fuse {

class HelperThreads {
 public:
  explicit HelperThreads(size_t most) : most_(most) {}
  ~HelperThreads() { Finish(); }
  void Finish();  // returns when all work that was given is done
  void Run(std::function<void()> work);

  bool Idle() {
    const std::lock_guard lock(mu_);
    return queue_.empty() && idle_ == threads_.size();
  }

 private:
  void Main();

  const size_t most_;
  std::mutex mu_;
  std::condition_variable changed_;
  // Guarded by mu_:
  std::deque<std::function<void()>> queue_;  // bounded by the kernel's requests in flight
  size_t idle_ = 0;
  bool stopping_ = false;
  std::vector<std::thread> threads_;
};

}  // namespace cairn::fuse
