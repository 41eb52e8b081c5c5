// Makes the kernel lower its size of a file, and reads the result back.
//
// No FUSE notification lowers a size; only a reply to the kernel's own request does. So a thread of the mount
// calls statx(2) on the file. It reaches the inode through a name in the mount's root that exists for that
// thread alone, which needs no privilege and also works for unlinked files.
//
// These threads have a descriptor table of their own. Otherwise a killed mount would never end: the thread
// would wait for its reply while keeping /dev/fuse open.
//
// open_by_handle_at would need privilege, and /proc/PID/fd has no entry yet during open.
//
// Thread-safety: any thread. Destroy it after the session, whose end releases waiting probes.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>

#include "common/ids.h"
#include "common/mutex.h"
#include "common/status.h"
#include "fuse/helper_threads.h"

namespace cairn::fuse {

class SizeProbe {
 public:
  // `device` is "major:minor".
  void SetMount(const std::string& mountpoint, const std::string& device);

  // Makes one attempt and returns the kernel's size, which is above `target` if the kernel discarded the
  // reply. Fails with kTimeout, or with kNotSupported if the mount cannot reach itself.
  Result<uint64_t> Lower(InodeId inode, uint64_t target, std::chrono::nanoseconds timeout);

  // The inode that a lookup must return, if it comes from a probe.
  std::optional<InodeId> Resolve(pid_t thread, std::string_view name);
  // The kernel's present size of the inode, if `thread` is probing it.
  std::optional<uint64_t> SizeSeenBy(pid_t thread, InodeId inode);

  bool Idle() { return threads_.Idle(); }

 private:
  // Guarded by mu_, except for the first two members, which are constant.
  struct Attempt {
    InodeId inode;
    uint64_t target = 0;
    std::string descriptor;  // its path in /proc, while it is open
    uint64_t size_before = 0;
    std::optional<Result<uint64_t>> result;
    bool abandoned = false;
  };
  void Run(Attempt& attempt);
  Result<int> OpenInode(InodeId inode);
  Result<uint64_t> Refresh(Attempt& attempt, int fd);

  Mutex mu_;
  CondVar finished_;
  std::string mountpoint_ CAIRN_GUARDED_BY(mu_);
  std::string device_ CAIRN_GUARDED_BY(mu_);
  std::string name_prefix_ CAIRN_GUARDED_BY(mu_);
  std::unordered_map<pid_t, Attempt*> running_ CAIRN_GUARDED_BY(mu_);

  HelperThreads threads_{64};  // ends first: its work uses the rest
};

}  // namespace cairn::fuse
