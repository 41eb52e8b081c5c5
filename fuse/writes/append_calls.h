// Tells which write requests belong to one appending system call, and when that call has ended.
//
// No request says so. But the kernel holds the inode's lock during the whole call and sends consecutive
// offsets, and it counts the thread's write calls as they return. So a call has ended when that count has
// risen, or when any other append to the file arrives.
//
// The count is missing for hidden threads, and stands still for AIO and io_uring. Such a call is taken to go
// on for a moment if its latest request ends where the kernel usually splits.
//
// The count is `syscw` in /proc/TID/task/TID/io, raised by vfs_write and do_writev. In Linux 6.1 and 6.12, a
// request that bypasses the page cache ends after 256 pages, and each writev segment takes at least one
// (fuse_get_user_pages). Such a request of under 256 bytes is therefore the last, and needs no lookup.
// Through the cache, a request also ends at a partly written page that was not cached, or where copying
// faults (fuse_fill_write_pages).
//
// Thread-safety: any thread.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <memory>
#include <unordered_map>

#include "client/write_origin.h"
#include "common/ids.h"
#include "common/mutex.h"
#include "fuse/callers/hidden_callers.h"
#include "fuse/callers/thread_calls.h"
#include "fuse/helper_threads.h"

namespace cairn::fuse {

struct WriteRequest {
  InodeId inode;
  uint64_t handle = 0;
  pid_t thread = 0;
  uint64_t offset = 0;
  uint64_t size = 0;
  bool through_cache = false;  // the kernel copied the bytes into its pages
  bool may_be_async = false;   // O_DIRECT: the thread may have gone on
  bool may_append = false;     // KernelSizes::MayBeAppend, when the request arrived
  bool guarded = false;        // MountOptions::append_guard
};

class AppendCalls {
 public:
  AppendCalls();
  ~AppendCalls();  // ends all calls, which may outlive it
  AppendCalls(const AppendCalls&) = delete;
  AppendCalls& operator=(const AppendCalls&) = delete;

  // As WriteOrigin::JoinCall. A file's requests are joined in order, and Served follows each.
  std::shared_ptr<client::AppendCall> Join(const WriteRequest& request);
  static void Served(client::AppendCall& call);
  // The thread closes a descriptor of the file, so its own call has returned.
  void Closing(InodeId inode, pid_t thread);
  void Released(InodeId inode, uint64_t handle);

  ThreadCalls& threads() { return threads_; }
  HiddenCallers& hidden() { return hidden_; }
  // For reading /proc where that may block.
  HelperThreads& readers() { return readers_; }

 private:
  class Call;

  const uint64_t least_split_bytes_;
  ThreadCalls threads_;
  HiddenCallers hidden_;
  Mutex mu_;
  std::unordered_map<InodeId, std::shared_ptr<Call>> latest_ CAIRN_GUARDED_BY(mu_);  // of open files
  HelperThreads readers_{8};                                                         // ends first
};

}  // namespace cairn::fuse
