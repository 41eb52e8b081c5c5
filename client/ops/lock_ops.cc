#include "client/ops/lock_ops.h"

#include <utility>

#include "client/files/open_file.h"

namespace cairn::client {

LockOps::LockOps(LockClient* locks, HandleTable* handles) : locks_(locks), handles_(handles) {}

uint64_t LockOps::BeginLock(const LockRequest& request, LockDone done) {
  const HandlePtr handle = handles_->Find(request.handle);
  if (handle) {
    const MutexLock lock(handle->file->mu);
    handle->file->turn.OnAppendOrLock();
    handle->file->read_turn.OnLock();
  }
  return locks_->Begin(handle ? handle->file->inode : InodeId{}, request, std::move(done));
}

void LockOps::RunLock(uint64_t ticket) { locks_->Run(ticket); }

bool LockOps::CancelLock(uint64_t ticket, Cancelling how) { return locks_->Cancel(ticket, how); }

Result<std::optional<LockHolder>> LockOps::TestLock(const LockRequest& request) {
  const HandlePtr handle = handles_->Find(request.handle);
  if (!handle) return Status(StatusCode::kBadHandle, "the handle is not open");
  return locks_->Test(handle->file->inode, request);
}

Status LockOps::ReleaseRecordLocks(Handle number, uint64_t owner) {
  const HandlePtr handle = handles_->Find(number);
  return handle ? locks_->Closed(handle->file->inode, number, owner) : Status::Ok();
}

bool LockOps::MayBeLocked(Handle number) {
  const HandlePtr handle = handles_->Find(number);
  return handle && locks_->Knows(handle->file->inode);
}

void LockOps::ReleaseHandleLocks(Handle number, uint64_t flock_owner) {
  if (const HandlePtr handle = handles_->Find(number)) locks_->Released(handle->file->inode, number, flock_owner);
}

void LockOps::AbandonLocks() {
  locks_->Shutdown({StatusCode::kCancelled, "the mount is being unmounted"});
}

}  // namespace cairn::client
