// Makes this process's system calls on the files below one directory fail. A seccomp filter hands each call
// to a supervising thread, so those inside libc and RocksDB are seen too.
//
// Thread-safety: Arm and Disarm from one thread; the calls may come from any.
#pragma once

#include <linux/seccomp.h>

#include <atomic>
#include <string>

namespace cairn::chunkserver {

class SyscallFaults {
 public:
  // Covers paths that contain `marker`, for the calling thread and those that it starts, until the process
  // ends. Call it once. Null if the kernel refuses.
  static SyscallFaults* Install(const char* marker);

  // The call of this number, counted from 1, fails. After EROFS so does every later one that changes
  // something.
  void Arm(int number, int error);
  // A file system that has turned read-only stays so.
  void StopCounting() { countdown_ = 0; }
  void Disarm() { Arm(0, 0); }
  // The name of the call that failed; empty if there were too few.
  std::string struck() const { return struck_.load(); }

 private:
  explicit SyscallFaults(const char* marker) : marker_(marker) {}
  void Supervise();
  int ErrorFor(const seccomp_data& call);

  const char* const marker_;
  std::atomic<int> listener_{0};
  std::atomic<int> countdown_{0};
  std::atomic<int> error_{0};
  std::atomic<const char*> struck_{""};
};

}  // namespace cairn::chunkserver
