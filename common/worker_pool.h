// A few threads for work that blocks on a disk or on a peer, behind a bounded queue. Work for one disk is a lane, and no lane gets more than
// so many threads: a disk that hangs must not take those of the others.
//
// Thread-safety: all methods may be called from any thread, except the destructor.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

namespace cairn {

class WorkerPool {
 public:
  WorkerPool(const std::string& name, size_t threads, size_t max_queued, size_t threads_of_lane = SIZE_MAX);
  // Starts threads as work arrives, and ends those that were idle for ten seconds. Its users bound the queue.
  struct OnDemand {
    size_t max_threads = 0;
  };
  WorkerPool(const std::string& name, OnDemand threads);
  ~WorkerPool();  // as Stop
  WorkerPool(const WorkerPool&) = delete;
  WorkerPool& operator=(const WorkerPool&) = delete;

  // False when the lane's queue is full or the pool was stopped; the task is then not taken.
  [[nodiscard]] bool TrySubmit(std::function<void()> task, int lane = 0);
  // The same, but only if a thread is free for it now.
  [[nodiscard]] bool TryStart(const std::function<void()>& task);
  // Takes the task whatever is queued, also from a task that runs during Stop. False: no thread exists and the system refused one, so
  // call RetryThread later.
  [[nodiscard]] bool Submit(std::function<void()> task);
  [[nodiscard]] bool RetryThread();
  // The tasks that run now may be stuck on a hung disk: they no longer count against the number of threads.
  void ReplaceBusyThreads();
  // Not for a pool that starts its threads on demand.
  void AddThreads(size_t count);
  // Lets the lane use `extra` threads more than the others, and adds them. Never narrows it. Not on demand either.
  void WidenLane(int lane, size_t extra);
  // Runs what is queued, then ends the threads.
  void Stop();
  size_t queued() const;

 private:
  struct Task {
    uint64_t number = 0;
    std::function<void()> run;
  };
  struct Lane {
    std::deque<Task> queue;
    size_t running = 0;
    size_t extra_threads = 0;
  };
  void AddThread();  // mu_ held
  bool Staff();      // mu_ held
  void Retire();     // mu_ held; the calling thread
  void Run();
  void Queue(std::function<void()> task, int lane);  // mu_ held
  // That of the oldest task that may run now; null: there is none. mu_ held.
  Lane* NextLane();

  const std::string name_;
  size_t max_running_;  // guarded by mu_
  const size_t max_queued_;
  const size_t threads_of_lane_;
  const bool on_demand_ = false;
  mutable std::mutex mu_;
  std::condition_variable wake_;
  std::map<int, Lane> lanes_;  // guarded by mu_
  size_t queued_ = 0;          // guarded by mu_; in all of them
  uint64_t next_number_ = 0;   // guarded by mu_
  size_t free_threads_ = 0;    // guarded by mu_
  size_t running_ = 0;         // guarded by mu_; tasks begun since the last ReplaceBusyThreads
  size_t written_off_ = 0;     // guarded by mu_; earlier ones that still run
  uint64_t replacements_ = 0;  // guarded by mu_
  bool stopping_ = false;      // guarded by mu_
  std::vector<std::thread> threads_;  // guarded by mu_, and unchanged once stopping_
  std::thread retired_;               // likewise; the last one that ended
};

}  // namespace cairn
