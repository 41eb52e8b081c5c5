// Writable shared mappings at lock and unlock. The kernel tells a mount of no page being dirtied, so what a
// program writes through such a mapping would stay in this kernel when it gives its lock to a program on
// another mount. Before a lock request of a process that maps the file so goes on, its pages are written back
// and dropped: whoever has the lock next reads what was written under it, and this process sees afterwards
// what others wrote. While the mount has the file's write lease, that waits until the lease is recalled.
//
// Looking costs more than an uncontended lock. So it is done only while a file is open here in a way that lets it be mapped so: for
// reading and writing, through the kernel's pages. A mapping keeps its file open, so that none is missed. Then the kernel is asked
// for the process' first writable shared mapping of a file, of which most have none (Linux 6.11; before, all of /proc/PID/maps is read).
// Both take time for every mapping, so for a process with many the pages may be dropped unasked (scan_budget.h).
//
//   Before(inode, thread, [..] { client.RunLock(ticket); })
//
// What is written back are whole pages, so programs on several mounts that lock parts of one page and write
// them through mappings at the same time still overwrite each other.
//
// Thread-safety: any thread.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>
#include <unordered_map>
#include <vector>

#include "fuse/caches/scan_budget.h"
#include "fuse/helper_threads.h"
#include "fuse/kernel_cache.h"

namespace cairn::proto {
class KernelHandover;
}

namespace cairn::fuse {

enum class Mapped : uint8_t { kNo, kYes, kUnknown };

// Does the process map the file shared and writable?
Mapped LookForSharedMapping(pid_t thread, const std::string& device, uint64_t inode);
// The same by the text alone, as before Linux 6.11.
Mapped LookInMapsText(pid_t thread, const std::string& device, uint64_t inode);

// Is the file mapped shared and writable, according to a text like that of /proc/PID/maps? `device` is
// "major:minor" in decimal digits, as in mountinfo.
bool HasSharedWritableMapping(const std::string& maps, const std::string& device, uint64_t inode);

class SharedMappings {
 public:
  explicit SharedMappings(KernelCache& cache) : cache_(cache) {}
  // Of the mount; before it is known, and when a process cannot be looked into, files count as mapped.
  void SetDevice(const std::string& device);
  // A file was opened for reading and writing through the kernel's pages; Released: for any handle.
  void Opened(InodeId inode, uint64_t handle);
  void Released(uint64_t handle);
  // The handles of the file that were noted so.
  std::vector<uint64_t> HandlesOf(InodeId inode);
  // A read or write went through the kernel's pages. True after SharedUnderLock.
  bool Filled(InodeId inode);
  // A mapped page was written back while a program had a lock on the file: it serves as shared memory.
  void SharedUnderLock(InodeId inode);
  // Before any request. `defer` does the work of Client::DeferMappedPages, for a handle as it was given to Opened.
  using Defer = std::function<bool(uint64_t handle, client::Mapping)>;
  void SetDeferral(Defer defer) { defer_ = std::move(defer); }
  // Calls `then` once: at once when nobody can map the file so, `thread`'s process has no such mapping, or the pages may stay.
  void Before(InodeId inode, uint64_t number_in_kernel, pid_t thread, std::function<void()> then);
  // What `thread`'s process may have written through such a mapping goes to the client. Returns when that is done,
  // or fails with kInterrupted.
  Status WriteBack(InodeId inode, uint64_t number_in_kernel, pid_t thread);

  // Returns when whoever waited was called.
  void Finish() { threads_.Finish(); }

  // For a restart of the mount.
  void Export(proto::KernelHandover* record);
  void Import(const proto::KernelHandover& record);
  bool Idle() { return threads_.Idle(); }

 private:
  struct Mappable {
    std::vector<uint64_t> handles;
    bool shared_under_lock = false;
    ScanBudget budget;
  };
  struct SlowScan {
    std::chrono::nanoseconds cost{};  // CPU time
    std::chrono::steady_clock::time_point valid_until;
  };

  bool MustDropPages(InodeId inode, uint64_t number_in_kernel, pid_t thread);

  KernelCache& cache_;
  Defer defer_ = [](uint64_t, client::Mapping) { return false; };
  std::mutex mu_;
  // Guarded by mu_:
  std::string device_;
  std::unordered_map<uint64_t, InodeId> handles_;
  std::unordered_map<InodeId, Mappable> open_;
  std::unordered_map<pid_t, SlowScan> slow_scans_;  // by thread

  HelperThreads threads_{8};  // ends first: its work uses the rest
};

}  // namespace cairn::fuse
