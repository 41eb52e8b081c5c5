// Reports lost data to the programs that have its file open, by the rules of LossMarks. The client records
// the losses (ClientOptions::caller_reports_losses).
//
// Thread-safety: any thread.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <unordered_map>

#include "client/client.h"
#include "common/mutex.h"
#include "fuse/callers/thread_calls.h"
#include "fuse/writes/loss_marks.h"

namespace cairn::proto {
class KernelHandover;
}

namespace cairn::fuse {

class LossReports {
 public:
  explicit LossReports(const Clock* clock) : clock_(clock) {}
  // Before any request.
  void SetClient(client::Client* client) { client_ = client; }

  // Before a change through the handle, and after one that failed.
  Status AtWrite(client::Handle handle);
  // These return the answer, given the call's own outcome. They may wait if that is an error, or if Any.
  Status AtSync(client::Handle handle, pid_t thread, Status outcome);
  Status AtClose(client::Handle handle, pid_t thread, uint64_t lock_owner, Status outcome);
  bool Any(client::Handle handle) { return client_->LastLoss(handle).at_ns != 0; }
  // After a page was read of a file that serves as shared memory, for each handle that may map it. Such
  // programs make no call that could fail before they act on older bytes: SQLite would overwrite a commit. So
  // the page is refused until a sync through either handle has reported the loss.
  Status AtFill(client::Handle reader, client::Handle mappable);
  // Returns a loss that no call has met.
  Status AtRelease(client::Handle handle);

  // For a restart of the mount.
  void Export(proto::KernelHandover* record);
  void Import(const proto::KernelHandover& record);

 private:
  const Clock* const clock_;
  client::Client* client_ = nullptr;
  ThreadCalls calls_;

  Mutex mu_;
  std::unordered_map<client::Handle, LossMarks> by_handle_ CAIRN_GUARDED_BY(mu_);  // those with a loss
};

}  // namespace cairn::fuse
