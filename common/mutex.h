// A mutex that clang's thread-safety analysis can follow; libstdc++'s has no annotations.
//
//   Mutex mu_;
//   int count_ CAIRN_GUARDED_BY(mu_) = 0;
//   void Add() { MutexLock lock(mu_); ++count_; }
//
// To wait, pass the Mutex itself to a CondVar, in a loop.
//
// Thread-safety: as std::mutex.
#pragma once

#include <chrono>
#include <condition_variable>
#include <mutex>

#if defined(__clang__)
#define CAIRN_THREAD_ANNOTATION(x) __attribute__((x))
#else
#define CAIRN_THREAD_ANNOTATION(x)
#endif

#define CAIRN_GUARDED_BY(mu) CAIRN_THREAD_ANNOTATION(guarded_by(mu))
#define CAIRN_REQUIRES(mu) CAIRN_THREAD_ANNOTATION(requires_capability(mu))
#define CAIRN_EXCLUDES(mu) CAIRN_THREAD_ANNOTATION(locks_excluded(mu))

namespace cairn {

class CAIRN_THREAD_ANNOTATION(capability("mutex")) Mutex {
 public:
  void lock() CAIRN_THREAD_ANNOTATION(acquire_capability()) { mu_.lock(); }
  bool try_lock() CAIRN_THREAD_ANNOTATION(try_acquire_capability(true)) { return mu_.try_lock(); }
  void unlock() CAIRN_THREAD_ANNOTATION(release_capability()) { mu_.unlock(); }

 private:
  friend class CondVar;
  std::mutex mu_;
};

class CAIRN_THREAD_ANNOTATION(scoped_lockable) MutexLock {
 public:
  explicit MutexLock(Mutex& mu) CAIRN_THREAD_ANNOTATION(acquire_capability(mu)) : mu_(mu) { mu_.lock(); }
  ~MutexLock() CAIRN_THREAD_ANNOTATION(release_capability()) { mu_.unlock(); }
  MutexLock(const MutexLock&) = delete;
  MutexLock& operator=(const MutexLock&) = delete;

 private:
  Mutex& mu_;
};

// Waits may end without a notification.
class CondVar {
 public:
  void Wait(Mutex& mu) CAIRN_REQUIRES(mu) {
    std::unique_lock lock(mu.mu_, std::adopt_lock);
    changed_.wait(lock);  // NOLINT(bugprone-spuriously-wake-up-functions): the caller loops
    (void)lock.release();
  }
  // False: the time ran out.
  bool WaitFor(Mutex& mu, std::chrono::nanoseconds timeout) CAIRN_REQUIRES(mu) {
    std::unique_lock lock(mu.mu_, std::adopt_lock);
    const bool woken = changed_.wait_for(lock, timeout) == std::cv_status::no_timeout;
    (void)lock.release();
    return woken;
  }
  void NotifyOne() { changed_.notify_one(); }
  void NotifyAll() { changed_.notify_all(); }

 private:
  std::condition_variable changed_;
};

}  // namespace cairn
