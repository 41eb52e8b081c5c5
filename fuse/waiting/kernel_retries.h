// Keeps one system call from waiting out a timeout twice. The kernel hides three failures from the program
// and sends another request: it repeats a failed revalidation as a lookup, repeats failed read-ahead page by
// page, and goes on after a failed check for file capabilities. That request inherits the time already spent.
//
// Thread-safety: any thread.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <cstdint>
#include <string_view>
#include <unordered_map>

#include "common/clock.h"
#include "common/mutex.h"

namespace cairn::fuse {

class KernelRetries {
 public:
  static constexpr int64_t kWindowNanos = 100 * kNanosPerMilli;

  // Call before the reply. `operation` is a literal, as in RequestsInProgress.
  void NoteTimeout(pid_t thread, std::string_view operation, int64_t waited_ms, int64_t now_ns) {
    if (thread == 0 || (operation != "Lookup" && operation != "Read" && operation != "GetXattr")) return;
    const MutexLock lock(mu_);
    std::erase_if(failures_, [&](const auto& entry) { return now_ns >= entry.second.until_ns; });
    failures_[thread] = {operation, waited_ms, now_ns + kWindowNanos};
    until_ns_ = now_ns + kWindowNanos;
  }

  int64_t InheritedMs(pid_t thread, std::string_view operation, int64_t now_ns) {
    if (now_ns >= until_ns_.load()) return 0;
    const MutexLock lock(mu_);
    const auto found = failures_.find(thread);
    if (found == failures_.end() || now_ns >= found->second.until_ns) return 0;
    const Failure& failure = found->second;
    return failure.operation == operation || failure.operation == "GetXattr" ? failure.waited_ms : 0;
  }

 private:
  struct Failure {
    std::string_view operation;
    int64_t waited_ms = 0;
    int64_t until_ns = 0;
  };

  std::atomic<int64_t> until_ns_{0};  // of the latest failure
  Mutex mu_;
  std::unordered_map<pid_t, Failure> failures_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::fuse
