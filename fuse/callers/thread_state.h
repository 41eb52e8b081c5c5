// What the scheduler says about a thread that has called the mount.
//
// Thread-safety: any thread.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <string>

namespace cairn::fuse {

struct ThreadState {
  enum class Kind : uint8_t {
    kIdle,      // in an interruptible sleep, stopped or gone
    kRunnable,  // running, or waiting for a processor
    kUnknown,   // in an uninterruptible sleep, or hidden from this process
  };
  Kind kind = Kind::kUnknown;
  uint64_t cpu_ticks = 0;  // user and system time
};

// Parses the contents of /proc/TID/task/TID/stat, as described in proc(5). Anything else gives kUnknown.
ThreadState ParseThreadState(const std::string& stat);
// `thread` is positive.
ThreadState InspectThread(pid_t thread);

// The calling thread's number in /proc, which may belong to an outer PID namespace. -1 if it has none.
pid_t OwnNumberInProc();
// Takes such a number, so it also works where callers are hidden.
ThreadState InspectInProc(pid_t number);

}  // namespace cairn::fuse
