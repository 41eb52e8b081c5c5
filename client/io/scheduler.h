// Threads for work that may block (calls to the master) and for what is due later (idle flushes, retries,
// time limits).
//
// Threads are started as work arrives while all others are busy, up to a bound, and end after some idle time:
// one file whose replicas are being replaced must not keep the others from announcing their next chunks.
// Thread-safety: all methods may be called from any thread.
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <thread>

#include "client/io/executor.h"
#include "common/worker_pool.h"

namespace cairn::client {

class Scheduler final : public Executor {
 public:
  explicit Scheduler(size_t max_threads = 32);
  ~Scheduler() override;  // runs what is queued, forgets what is only due later, joins
  Scheduler(const Scheduler&) = delete;
  Scheduler& operator=(const Scheduler&) = delete;

  void Run(Work work) override;
  // On the thread of the timer, after up to a quarter more than the delay: must not block. What may, is handed to Run.
  void RunAfter(int64_t delay_ms, Work work) override;

 private:
  void RetryThreadLater();
  void TimerLoop();

  WorkerPool workers_;

  std::mutex mu_;
  std::condition_variable timer_changed_;
  // guarded by mu_:
  std::multimap<std::chrono::steady_clock::time_point, Work> due_;
  bool stopping_ = false;

  std::thread timer_;
};

}  // namespace cairn::client
