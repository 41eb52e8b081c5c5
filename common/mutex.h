// A mutex that clang's thread-safety analysis can follow; libstdc++'s has no annotations.
//
//   Mutex mu_;
//   int count_ CAIRN_GUARDED_BY(mu_) = 0;
//   void Add() { MutexLock lock(mu_); ++count_; }
//
// To wait, pass the Mutex itself to a std::condition_variable_any, in a loop.
//
// Thread-safety: as std::mutex.
#pragma once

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
  void unlock() CAIRN_THREAD_ANNOTATION(release_capability()) { mu_.unlock(); }

 private:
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

}  // namespace cairn
