// Lets the kernel keep the names of directories for a few milliseconds.
// Otherwise every system call would look up each component of its path again.
//
// Instead of invalidating these names, a recall waits until they have expired. The kernel starts the timeout
// when the calling thread consumes the reply, which a busy machine may delay. So each reply is tracked until
// its thread is known to have moved on.
//
//   const uint64_t moment = paths.BeginLookup(thread);  // before the client is asked
//   if (const auto grant = paths.Grant(parent, thread, moment)) {
//     reply with kTimeout;
//     paths.Replied(*grant);
//   }
//
// Thread-safety: any thread.
#pragma once

#include <sys/types.h>

#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "common/ids.h"
#include "common/mutex.h"
#include "fuse/callers/thread_state.h"

namespace cairn::fuse {

class PathCache {
 public:
  static constexpr std::chrono::milliseconds kTimeout{20};
  static constexpr size_t kMaxTracked = 64;

  // A reply whose thread is neither asleep nor runnable counts as consumed after `consumed_after`.
  explicit PathCache(std::chrono::nanoseconds consumed_after,
                     std::function<ThreadState(pid_t)> inspect = InspectThread);

  // Also proves that the thread has consumed its previous reply.
  uint64_t BeginLookup(pid_t thread);
  // Empty if the name must not be cached: it may have changed since `moment`, or the reply cannot be tracked.
  std::optional<uint64_t> Grant(InodeId parent, pid_t thread, uint64_t moment);
  void Replied(uint64_t grant);

  // A rename took a name out of `parent`. The kernel keeps its timeout in the new directory.
  void MovedFrom(InodeId parent);
  // Returns when the kernel trusts none of the names in `parent` that were granted before the call.
  void AwaitExpired(InodeId parent);

  // Whether some reply may not be consumed yet.
  bool Tracks();

 private:
  using Time = std::chrono::steady_clock::time_point;

  struct Tracked {
    uint64_t grant = 0;
    InodeId parent;  // zero: the name may have moved to any directory
    pid_t thread = 0;
    std::optional<Time> replied;
    std::optional<uint64_t> cpu_ticks;  // of the thread, when it was first inspected after the reply
  };

  // Inspects the reply's thread. True if the reply is no longer tracked.
  bool Settle(uint64_t grant) CAIRN_EXCLUDES(mu_);
  void Consumed(std::vector<Tracked>::iterator reply) CAIRN_REQUIRES(mu_);
  Time& LastConsumed(InodeId parent) CAIRN_REQUIRES(mu_);

  const std::chrono::nanoseconds consumed_after_;
  const std::function<ThreadState(pid_t)> inspect_;

  Mutex mu_;
  uint64_t changes_ CAIRN_GUARDED_BY(mu_) = 0;
  uint64_t grants_ CAIRN_GUARDED_BY(mu_) = 0;
  std::vector<Tracked> tracked_ CAIRN_GUARDED_BY(mu_);       // oldest first, at most one per thread
  std::array<Time, 1021> consumed_ CAIRN_GUARDED_BY(mu_){};  // by hash of the parent
  Time moved_consumed_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::fuse
