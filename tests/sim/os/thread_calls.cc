// Threads, locks, waiting and time. The mangled names are functions of libstdc++, whose own calls the linker
// cannot redirect.
#include <pthread.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <ctime>
#include <memory>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "common/check.h"
#include "tests/sim/os/kernel.h"

namespace cairn::sim {
namespace {

Threads& AllThreads() {
  CAIRN_CHECK(Kernel::OfThread() != nullptr, "only a simulated thread may wait or start another");
  return Kernel::Get()->threads();
}

// No two readings are equal, as on a real machine.
int64_t ReadClock(clockid_t id) {
  const int64_t wall_ns = NodeClock(&Kernel::Get()->world(), 0, 0).WallNanos();
  if (Kernel::OfThread() == nullptr) return wall_ns;
  Kernel::Machine& machine = Kernel::Get()->machine();
  if (id == CLOCK_REALTIME) return wall_ns + machine.wall_skew_ns;
  return machine.last_read_ns = std::max(machine.last_read_ns + 1, machine.clock.NowNanos());
}

int64_t NanosOf(const timespec& time) { return time.tv_sec * kNanosPerSecond + time.tv_nsec; }

// False: the time ran out.
bool WaitUntil(const void* key, int64_t deadline_ns) {
  const NodeClock& clock = Kernel::Get()->machine().clock;
  return AllThreads().Wait(key, clock.WorldTimeAfter(deadline_ns - clock.NowNanos()));
}

int WakeWaiters(const void* key, int result = 0) {
  if (Kernel* kernel = Kernel::Get()) kernel->threads().WakeAll(key);
  return result;
}

// Usually empty, which saves looking for waiters at each unlock.
constinit std::vector<const void*> contended;

int Released(const void* lock, int result) {
  return std::erase(contended, lock) == 0 ? result : WakeWaiters(lock, result);
}

// The real lock holds the state, so that code outside the simulation can share it.
template <typename Lock, typename TryLock>
int Acquire(Lock* lock, TryLock try_lock) {
  while (try_lock(lock) != 0) {
    contended.push_back(lock);
    AllThreads().Wait(lock);
  }
  return 0;
}

// A std::thread is nothing but its pthread_t.
Threads::Thread*& ThreadOf(std::thread* handle) { return *reinterpret_cast<Threads::Thread**>(handle); }

}  // namespace

// The layout of std::thread::_State, which is private. In an unnamed namespace, the compiler would conclude
// that nothing implements it.
struct ThreadBody {
  virtual ~ThreadBody() = default;
  virtual void Run() = 0;
};

// NOLINTBEGIN(bugprone-reserved-identifier)
CAIRN_WRAP(pthread_mutex_lock, int, pthread_mutex_t* mutex) {
  if (Kernel::OfThread() != nullptr) AllThreads().MaybeYield();
  return Acquire(mutex, pthread_mutex_trylock);
}
CAIRN_WRAP(pthread_mutex_unlock, int, pthread_mutex_t* mutex) {
  return Released(mutex, Real_pthread_mutex_unlock(mutex));
}
CAIRN_WRAP(pthread_rwlock_rdlock, int, pthread_rwlock_t* lock) {
  return Acquire(lock, pthread_rwlock_tryrdlock);
}
CAIRN_WRAP(pthread_rwlock_wrlock, int, pthread_rwlock_t* lock) {
  return Acquire(lock, pthread_rwlock_trywrlock);
}
CAIRN_WRAP(pthread_rwlock_unlock, int, pthread_rwlock_t* lock) {
  return Released(lock, Real_pthread_rwlock_unlock(lock));
}

CAIRN_WRAP(_ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE, void, void* condition,
           std::unique_lock<std::mutex>& lock) {
  Wrap_pthread_mutex_unlock(lock.mutex()->native_handle());
  AllThreads().Wait(condition);
  Acquire(lock.mutex()->native_handle(), pthread_mutex_trylock);
}
CAIRN_WRAP(pthread_cond_clockwait, int, void* condition, pthread_mutex_t* mutex, clockid_t,
           const timespec* until) {
  if (Kernel::OfThread() == nullptr) return ETIMEDOUT;  // a master polls its queue
  Wrap_pthread_mutex_unlock(mutex);
  const bool woken = WaitUntil(condition, NanosOf(*until));
  Acquire(mutex, pthread_mutex_trylock);
  return woken ? 0 : ETIMEDOUT;
}
CAIRN_WRAP(pthread_cond_timedwait, int, pthread_cond_t* condition, pthread_mutex_t* mutex,
           const timespec* until) {
  CAIRN_CHECK(Kernel::OfThread() == nullptr, "this wait would last longer if the wall clock were set back");
  return Real_pthread_cond_timedwait(condition, mutex, until);
}
CAIRN_WRAP(_ZNSt18condition_variable10notify_oneEv, void, void* condition) {
  if (Kernel* kernel = Kernel::Get()) kernel->threads().WakeOne(condition);
}
CAIRN_WRAP(_ZNSt18condition_variable10notify_allEv, void, void* condition) { WakeWaiters(condition); }

// std::future.
CAIRN_WRAP(
    _ZNSt28__atomic_futex_unsigned_base26_M_futex_wait_until_steadyEPjjbNSt6chrono8durationIlSt5ratioILl1ELl1EEEENS2_IlS3_ILl1ELl1000000000EEEE,
    bool, void*, const unsigned* word, unsigned value, bool timed, int64_t seconds, int64_t nanos) {
  return *word != value || (timed ? WaitUntil(word, NanosOf({seconds, nanos})) : AllThreads().Wait(word));
}
CAIRN_WRAP(
    _ZNSt28__atomic_futex_unsigned_base19_M_futex_wait_untilEPjjbNSt6chrono8durationIlSt5ratioILl1ELl1EEEENS2_IlS3_ILl1ELl1000000000EEEE,
    bool, void*, const unsigned* word, unsigned value, bool timed, int64_t, int64_t) {
  CAIRN_CHECK(!timed, "waiting for the wall clock is not simulated");
  return *word != value || AllThreads().Wait(word);
}
CAIRN_WRAP(_ZNSt28__atomic_futex_unsigned_base19_M_futex_notify_allEPj, void, const unsigned* word) {
  WakeWaiters(word);
}

CAIRN_WRAP(_ZNSt6thread15_M_start_threadESt10unique_ptrINS_6_StateESt14default_deleteIS1_EEPFvvE, void,
           std::thread* handle, std::unique_ptr<ThreadBody> state, void (*)()) {
  ThreadOf(handle) =
      AllThreads().Start(Kernel::Get()->node(), [main = std::shared_ptr(std::move(state))] { main->Run(); });
}
CAIRN_WRAP(_ZNSt6thread4joinEv, void, std::thread* handle) {
  while (!ThreadOf(handle)->finished) AllThreads().Wait(ThreadOf(handle));
  ThreadOf(handle) = nullptr;
}
CAIRN_WRAP(_ZNSt6thread6detachEv, void, std::thread* handle) { ThreadOf(handle) = nullptr; }
CAIRN_WRAP(pthread_self, pthread_t, void) {
  return Kernel::OfThread() == nullptr ? Real_pthread_self()
                                       : std::bit_cast<pthread_t>(AllThreads().current());
}
CAIRN_WRAP(pthread_setname_np, int, pthread_t, const char*) { return 0; }
CAIRN_WRAP(__cxa_thread_atexit, int, void (*destroy)(void*), void* object, void* library) {
  if (Kernel::OfThread() == nullptr) return Real___cxa_thread_atexit(destroy, object, library);
  AllThreads().current()->at_exit.emplace_back([destroy, object] { destroy(object); });
  return 0;
}

CAIRN_WRAP(nanosleep, int, const timespec* duration, timespec*) {
  WaitUntil(duration, ReadClock(CLOCK_MONOTONIC) + NanosOf(*duration));
  return 0;
}
CAIRN_WRAP(clock_gettime, int, clockid_t id, timespec* time) {
  if (Kernel::Get() == nullptr) return Real_clock_gettime(id, time);
  const int64_t nanos = ReadClock(id);
  *time = {nanos / kNanosPerSecond, nanos % kNanosPerSecond};
  return 0;
}
CAIRN_WRAP(_ZNSt6chrono3_V212steady_clock3nowEv, int64_t, void) {
  return Kernel::Get() == nullptr ? Real__ZNSt6chrono3_V212steady_clock3nowEv() : ReadClock(CLOCK_MONOTONIC);
}
// NOLINTEND(bugprone-reserved-identifier)

}  // namespace cairn::sim
