// The two locks of one file's data path, each with its condition variable and its background work.
//
//   file lock   the lease, the layout cache and the write pipeline
//   read lock   fetches and read-ahead
//
// The file lock comes first, then the read lock, then the locks inside ReplicaRanker and the objects that all
// files share. Neither is held while the master is called or while waiting on the other.
//
// Several classes share each lock, and clang's analysis cannot tell that their references name one mutex. So
// annotations name the lock's role. That is exact, since no thread holds the locks of two files.
//
// Thread-safety: as annotated; methods without an annotation need no lock.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "client/client.h"
#include "client/interrupt.h"
#include "client/io/executor.h"
#include "client/io/waiter.h"
#include "common/clock.h"
#include "common/mutex.h"
#include "common/status.h"

namespace cairn::client {

class CAIRN_THREAD_ANNOTATION(capability("mutex")) LockRole {};
struct FileRole {
  static constexpr LockRole kLock{};
};
struct ReadRole {
  static constexpr LockRole kLock{};
};

inline Status ShuttingDown() { return {StatusCode::kCancelled, "the client is shutting down"}; }
inline Status Interruption(const char* what) {
  return Status(StatusCode::kInterrupted, std::string("interrupted while waiting for ") + what);
}

template <typename Role>
class Monitor {
 public:
  class CAIRN_THREAD_ANNOTATION(scoped_lockable) Lock {
   public:
    explicit Lock(Monitor& monitor) CAIRN_THREAD_ANNOTATION(acquire_capability(Role::kLock))
        : lock_(monitor.mu_) {}
    ~Lock() CAIRN_THREAD_ANNOTATION(release_capability()) {}

   private:
    const MutexLock lock_;
  };

  Monitor(const Clock& clock, Executor& executor, Waiter& waiter)
      : clock_(clock), executor_(executor), waiter_(waiter) {}

  // The object that contains the monitor and all its users. Must be set before first use.
  void set_owner(std::weak_ptr<void> owner) { owner_ = std::move(owner); }
  // A pointer to a part of the owner that keeps the whole alive, for callbacks of the transport.
  template <typename Part>
  std::shared_ptr<Part> Pin(Part* part) const {
    return {owner_.lock(), part};
  }

  int64_t Now() const { return clock_.NowNanos(); }
  const Clock& clock() const { return clock_; }
  Waiter& waiter() const { return waiter_; }

  // kDisksOnly: the caller needs no wake-up for a confirmed mutation, and is not counted in waiters().
  enum class Interest : uint8_t { kAnyProgress, kDisksOnly };
  // Waits for NotifyAll or `deadline_ns`, at most kPollNanos. True: the caller was interrupted.
  bool Wait(int64_t deadline_ns, Interest interest = Interest::kAnyProgress) CAIRN_REQUIRES(Role::kLock) {
    const int64_t wait_ns = std::clamp<int64_t>(deadline_ns - Now(), 0, kPollNanos);
    AboutToWait(Awaited::kChunkservers);
    if (interest == Interest::kAnyProgress) ++waiters_;
    Sleep(wait_ns);
    if (interest == Interest::kAnyProgress) --waiters_;
    return Unlocked([this] { return waiter_.Interrupted(); });
  }
  void NotifyAll() { waiter_.NotifyAll(changed_); }
  uint32_t waiters() const CAIRN_REQUIRES(Role::kLock) { return waiters_; }

  // Runs `work` on this thread with the lock released, and returns its result.
  template <typename Work>
  auto Unlocked(const Work& work) CAIRN_REQUIRES(Role::kLock) {
    const Released released(*this);
    return work();
  }
  // Runs `work` in the background without the lock, unless shut down. Keeps the owner alive meanwhile.
  // Shutdown interrupts its waits, which may have no time limit.
  template <typename Work>
  void Run(Work work) CAIRN_REQUIRES(Role::kLock) {
    if (shut_down_) return;
    ++busy_;
    executor_.Run([self = Pin(this), work = std::move(work)] {
      const InterruptScope scope([monitor = self.get()] { return monitor->shut_down_.load(); });
      work();
      const Lock lock(*self);
      --self->busy_;
      self->NotifyAll();
    });
  }
  // Calls `work(*part)` later without the lock, if the owner still exists. It must not block.
  template <typename Part, typename Work>
  void RunAfter(int64_t delay_ms, Part* part, Work work) {
    executor_.RunAfter(delay_ms, [owner = owner_, part, work = std::move(work)] {
      if (const auto alive = owner.lock()) work(*part);
    });
  }

  // Later callbacks see shut_down() and must leave shared objects alone.
  void BeginShutdown() CAIRN_REQUIRES(Role::kLock) {
    shut_down_ = true;
    NotifyAll();
  }
  // Also waits for Run and Unlocked.
  void Shutdown() CAIRN_REQUIRES(Role::kLock) {
    BeginShutdown();
    while (busy_ != 0) Sleep(kNanosPerSecond);
  }
  bool shut_down() const CAIRN_REQUIRES(Role::kLock) { return shut_down_; }

 private:
  static constexpr int64_t kPollNanos = 50 * kNanosPerMilli;

  // Released and Sleep use the mutex behind the role, which the analysis cannot connect.
  class Released {
   public:
    explicit Released(Monitor& monitor) CAIRN_THREAD_ANNOTATION(no_thread_safety_analysis)
        : monitor_(monitor) {
      ++monitor_.busy_;
      monitor_.mu_.unlock();
    }
    ~Released() CAIRN_THREAD_ANNOTATION(no_thread_safety_analysis) {
      monitor_.mu_.lock();
      if (--monitor_.busy_ == 0 && monitor_.shut_down_) monitor_.NotifyAll();
    }

   private:
    Monitor& monitor_;
  };
  void Sleep(int64_t timeout_ns) CAIRN_THREAD_ANNOTATION(no_thread_safety_analysis) {
    waiter_.WaitFor(changed_, mu_, timeout_ns);
  }

  const Clock& clock_;
  Executor& executor_;
  Waiter& waiter_;
  std::weak_ptr<void> owner_;

  Mutex mu_;
  CondVar changed_;
  std::atomic<bool> shut_down_{false};  // set under the lock
  uint32_t waiters_ CAIRN_GUARDED_BY(Role::kLock) = 0;
  uint64_t busy_ CAIRN_GUARDED_BY(Role::kLock) = 0;
};

using FileMonitor = Monitor<FileRole>;
using FileLock = FileMonitor::Lock;
using ReadMonitor = Monitor<ReadRole>;
using ReadLock = ReadMonitor::Lock;

}  // namespace cairn::client
