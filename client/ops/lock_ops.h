// File locks by handle: finds the file that a handle means. The rules are in client/locks.
//
// Thread-safety: any thread; it has no mutable state of its own.
#pragma once

#include <cstdint>
#include <optional>

#include "client/files/handle_table.h"
#include "client/locks/lock_client.h"

namespace cairn::client {

class LockOps {
 public:
  LockOps(LockClient* locks, HandleTable* handles);

  // As in Client.
  uint64_t BeginLock(const LockRequest& request, LockDone done);
  void RunLock(uint64_t ticket);
  bool CancelLock(uint64_t ticket, Cancelling how);
  Result<std::optional<LockHolder>> TestLock(const LockRequest& request);
  Status ReleaseRecordLocks(Handle number, uint64_t owner);
  bool MayBeLocked(Handle number);
  void ReleaseHandleLocks(Handle number, uint64_t flock_owner);
  void AbandonLocks();

 private:
  LockClient* const locks_;
  HandleTable* const handles_;
};

}  // namespace cairn::client
