// Times of last access: moved here under the lease, told to the master later and by the way.
//
//   Read -> NoteRead: is it due? (relatime) -> LeaseCache::NoteAccess: seen here at once
//   WriteBack, every access_times_ms -> PostAccessTimes -> AccessedOp, which nobody waits for
//   a lease that goes, or a change of times from here -> PostAccess before it, on the same stream
//
// So a change of the times by somebody else, who gets the lease only afterwards, is never undone by a read
// before it.
//
// Thread-safety: any thread; the pending times are in the LeaseCache.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>

#include "client/cache/lease_cache.h"
#include "client/files/kernel_invalidator.h"
#include "client/files/open_file.h"
#include "client/session/session.h"
#include "common/clock.h"

namespace cairn::client {

class AccessTimeTracker {
 public:
  AccessTimeTracker(Session* session, LeaseCache* cache, KernelInvalidator* kernel, const Clock* clock,
                    AccessTimes mode);

  void SetMode(AccessTimes mode) { mode_ = mode; }

  // Call inside the file's gate.
  void NoteRead(const OpenHandle& handle, bool no_atime);
  void NoteOpened(const OpenHandle& handle);
  // A directory or a symbolic link was read.
  void NoteAccess(InodeId inode);

  // Sends the time, if there is one, without waiting for the reply.
  void PostAccess(InodeId inode, const std::optional<TimeSpec>& time);
  // The same for all pending times.
  void PostAccessTimes();
  // Removes the lease from the cache and sends its pending time. Call before the lease is given back.
  Exposure DropLease(InodeId inode, uint64_t number);

 private:
  // False if the time did not move.
  bool NoteFileAccess(OpenFile& file);

  Session* const session_;
  LeaseCache* const cache_;
  KernelInvalidator* const kernel_;
  const Clock* const clock_;
  std::atomic<AccessTimes> mode_;
};

}  // namespace cairn::client
