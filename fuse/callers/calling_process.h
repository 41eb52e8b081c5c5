// The process behind a request that its thread waits for, as /proc describes it.
//
// Thread-safety: any thread.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>

namespace cairn::fuse {

struct Process {
  pid_t id = 0;
  int64_t started_ns = 0;  // since boot, rounded down to a tick of 10 ms
  // It is in another PID namespace, or /proc does not show it.
  bool hidden() const { return id == 0; }
};

// Empty if the thread runs no program, as within exit and exec. Nobody sees the result of its request then.
std::optional<Process> ProcessOf(pid_t thread);
bool RunsBash(const Process& process);

// Parse /proc/PID/status and /proc/PID/stat, as described in proc(5).
struct ProcessStatus {
  pid_t id = 0;  // 0: the text is not understood
  bool has_program = false;
};
ProcessStatus ParseProcessStatus(const std::string& status);
std::optional<uint64_t> ParseStartTicks(const std::string& stat);

}  // namespace cairn::fuse
