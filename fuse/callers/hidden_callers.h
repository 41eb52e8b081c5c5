// Whether /proc hides the system calls of programs that use the mount (docs/reference/kernels.md). The first
// cause is logged, and kept for `cairn mount status` and `cairn doctor`.
//
// Thread-safety: any thread.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <string>

namespace cairn::fuse {

class HiddenCallers {
 public:
  // Looks for the causes that are certain before any call.
  void CheckMachine();
  // For a thread whose call could not be read, or 0 for one outside the PID namespace. May block as
  // ThreadCalls does.
  void Check(pid_t thread);
  // With the consequence and the remedy. Empty while no caller is known to be hidden.
  std::string Warning() const;

 private:
  void Note(const char* cause);

  std::atomic<const char*> cause_{nullptr};
};

}  // namespace cairn::fuse
