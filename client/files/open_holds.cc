#include "client/files/open_holds.h"

#include <utility>

namespace cairn::client {

OpenHolds::OpenHolds(MasterCalls* master, OpenFileTable* files) : master_(master), files_(files) {}

Status OpenHolds::ReleaseFile(const FilePtr& file) {
  const OpenFileTable::Released released = files_->Release(*file);
  if (!released.last) return Status::Ok();
  if (!released.orphan) {
    if (released.held_at_master) CloseLater(file->inode);
    return Status::Ok();
  }
  // Others may have it open: what was written goes the way of any closed file's. If nobody has, the master
  // recalls the lease and reclaims the chunks.
  proto::Request request;
  request.mutable_close_orphans()->add_inodes(file->inode.value());
  const Status closed = master_->CallSystem(std::move(request)).status();
  if (!closed.ok()) CloseLater(file->inode);  // its space is kept for this session until then
  return closed;
}

void OpenHolds::NoteHeld(InodeId inode) {
  if (!files_->HoldIfOpen(inode)) CloseLater(inode);
}

void OpenHolds::CloseLater(InodeId inode) {
  MutexLock lock(mu_);
  holds_to_close_.push_back(inode);
}

void OpenHolds::CloseHolds() {
  std::vector<InodeId> holds;
  {
    MutexLock lock(mu_);
    holds.swap(holds_to_close_);
  }
  if (holds.empty()) return;
  const OpenFileTable::Leaving leaving = files_->LeaveOrHold(holds);
  if (!leaving) return;
  proto::Request request;
  for (const InodeId inode : leaving.inodes()) request.mutable_close_orphans()->add_inodes(inode.value());
  const Status status = master_->CallSystem(std::move(request)).status();
  if (status.ok() || !WorthAnotherTry(status)) return;
  MutexLock lock(mu_);
  holds_to_close_.insert(holds_to_close_.end(), holds.begin(), holds.end());
}

}  // namespace cairn::client
