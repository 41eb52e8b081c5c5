// Tells whether the sender of a waiting request is dying.
//
// The kernel's interrupt message is not enough. It sends none for asynchronous direct I/O, or for the flush
// of a process that is already exiting, and it waits for both uninterruptibly. So /proc is polled, once per
// interval for each thread that has a slow request.
//
// Thread-safety: any thread.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <unordered_map>

#include "common/mutex.h"

namespace cairn::fuse {

class CallerWatch {
 public:
  enum class Fate : uint8_t {
    kAlive,    // or unknown
    kExiting,  // of its own accord; it takes no more signals
    kKilled,
    kUnmounting,  // umount(8), which examines the mount point first and goes on if that fails
  };

  Fate Check(pid_t thread, int64_t now_ns);

 private:
  struct Known {
    pid_t process = 0;  // asynchronous I/O can outlive the thread that submitted it
    int64_t checked_ns = 0;
    Fate fate = Fate::kAlive;
  };

  static Fate Inspect(pid_t thread, pid_t* process);

  Mutex mu_;
  std::unordered_map<pid_t, Known> known_ CAIRN_GUARDED_BY(mu_);  // threads that waited recently
  int64_t pruned_ns_ CAIRN_GUARDED_BY(mu_) = 0;
};

}  // namespace cairn::fuse
