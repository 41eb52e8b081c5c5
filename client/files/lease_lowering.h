// Ends write leases without a recall: because they are idle, because nothing can be written under them any
// more, or at shutdown. It closes each file's gate, seals its chunks, commits, and then keeps a read lease or
// none.
//
// Thread-safety: any thread that is outside the gates of the files concerned.
#pragma once

#include <cstdint>
#include <vector>

#include "client/cache/lease_cache.h"
#include "client/files/access_times.h"
#include "client/files/commit_sender.h"
#include "client/files/kernel_invalidator.h"
#include "client/files/open_file.h"
#include "client/files/open_file_table.h"
#include "client/files/open_holds.h"
#include "client/files/shutdown_state.h"
#include "client/files/written_file_set.h"
#include "client/io/scheduler.h"
#include "client/session/session.h"
#include "common/clock.h"

namespace cairn::client {

class LeaseLowering {
 public:
  // One request commits at most `batch_files` files.
  LeaseLowering(Session* session, LeaseCache* cache, ShutdownState* shutdown, WrittenFileSet* written,
                OpenFileTable* files, OpenHolds* holds, KernelInvalidator* kernel,
                AccessTimeTracker* access_times, CommitSender* commits, Scheduler* workers,
                const Clock* clock, size_t batch_files);

  // Lowers the files' write leases to `keep`. Busy files are skipped if `only_if_idle`, and waited for
  // otherwise.
  void LowerIdle(std::vector<FilePtr> files, LeaseKind keep, bool only_if_idle = true);
  // Drops the buffered writes of a closed file that failed for lack of space.
  void GiveUpRefusedWrites(InodeId inode);

 private:
  // Closes the file's gate for the end of its write lease; false: not now, or there is none.
  bool BeginLowering(const FilePtr& file, LeaseKind keep, bool only_if_idle, CommitItem* item);
  // Acts on the master's answer and opens the gate.
  void FinishLowering(CommitItem& item);
  // Releases a lease that this client no longer uses, without waiting.
  void Release(InodeId inode, uint64_t lease);

  Session* const session_;
  LeaseCache* const cache_;
  ShutdownState* const shutdown_;
  WrittenFileSet* const written_;
  OpenFileTable* const files_;
  OpenHolds* const holds_;
  KernelInvalidator* const kernel_;
  AccessTimeTracker* const access_times_;
  CommitSender* const commits_;
  Scheduler* const workers_;
  const Clock* const clock_;
  const size_t batch_files_;
};

}  // namespace cairn::client
