// What /proc tells about the write calls of a thread that uses the mount.
//
// Reading these files needs the right to trace the thread. It blocks while the thread's process is inside
// exec, where it may be waiting for this mount. Only a thread that waits for our reply is sure not to be
// there.
//
// Thread-safety: any thread.
#pragma once

#include <sys/types.h>

#include <array>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "common/mutex.h"

namespace cairn::fuse {

struct CurrentCall {
  enum class Kind : uint8_t {
    kHidden,   // unreadable, or perhaps a write of a 32-bit program
    kRunning,  // only a sleeping thread shows its call
    kWrite,    // write, writev, pwrite, pwritev or pwritev2
    kOther,
  };
  Kind kind = Kind::kHidden;
  uint32_t write_flags = 0;  // RWF_*
  int fd = -1;               // of pwritev2 or close
  bool truncates = false;    // ftruncate
  bool submits = false;      // io_submit
  bool closes = false;       // close
};

// Parse /proc/TID/syscall, and `syscw` of /proc/TID/io, as described in proc(5).
CurrentCall ParseCurrentCall(const std::string& text);
std::optional<uint64_t> ParseFinishedWrites(const std::string& text);

// Whether /proc numbers threads as requests do. If not, it describes other processes.
bool ProcIsOurs();

class ThreadCalls {
 public:
  // Rises when one of the kWrite calls returns. Empty if the thread is hidden or gone.
  std::optional<uint64_t> FinishedWrites(pid_t thread);
  CurrentCall Current(pid_t thread);
  // The sender of a synchronous request is about to sleep, but may have been preempted on the way.
  CurrentCall CurrentOfSender(pid_t thread, bool may_be_async);
  static constexpr std::chrono::seconds kSenderSleepWait{5};
  // Such a thread makes no calls, and shows the one during which it was created.
  bool IsRingWorker(pid_t thread);
  // Whether its process has set up Linux AIO or io_uring.
  static bool UsesAsyncIo(pid_t thread);
  // The st_ino of one of its descriptors. Sends no request to the file system.
  static std::optional<uint64_t> InodeOf(pid_t thread, int fd);

 private:
  enum Entry : uint8_t { kIo, kSyscall, kComm, kEntries };
  class File;
  static constexpr size_t kCachedThreads = 32;

  // Empty after any error.
  std::string Read(pid_t thread, Entry entry);

  Mutex mu_;
  // Opening costs several times as much as reading.
  std::array<std::shared_ptr<const File>, kCachedThreads * kEntries> files_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::fuse
