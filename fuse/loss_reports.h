// Reports lost data to the programs that have its file open, by the rules of LossMarks. The client knows of
// most losses (ClientOptions::caller_reports_losses); mapped pages that it refused are known only here.
//
// Thread-safety: any thread.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <unordered_map>
#include <vector>

#include "client/client.h"
#include "common/mutex.h"
#include "fuse/loss_marks.h"
#include "fuse/thread_calls.h"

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
  bool Any(client::Handle handle);
  // After a page of a file that serves as shared memory was read. Such programs make no call that could fail
  // before they act on its older bytes: SQLite would overwrite a commit. So the page is refused while one of
  // the `mappable` handles has a loss that no sync has reported, unless the reader's own sync has.
  Status AtFill(client::Handle reader, const std::vector<client::Handle>& mappable);
  // The kernel tells every sync of that, but only the first close of any process.
  void OnPageRefused(client::Handle mappable, const Status& why);
  // Returns a loss that no call has met.
  Status AtRelease(client::Handle handle);

  // For a restart of the mount.
  void Export(proto::KernelHandover* record);
  void Import(const proto::KernelHandover& record);

 private:
  struct Reports {
    LossMarks data;
    LossMarks pages;
    client::DataLoss refused_page;
  };

  Reports& Of(client::Handle handle) CAIRN_REQUIRES(mu_);
  client::DataLoss RefusedPage(client::Handle handle);

  const Clock* const clock_;
  client::Client* client_ = nullptr;
  ThreadCalls calls_;
  std::atomic<bool> used_{false};  // spares the lock until the first loss

  Mutex mu_;
  std::unordered_map<client::Handle, Reports> by_handle_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::fuse
