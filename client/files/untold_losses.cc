#include "client/files/untold_losses.h"

namespace cairn::client {
namespace {

constexpr size_t kMaxUntoldLosses = 100'000;

Status LostEarlier(InodeId inode) {
  return {StatusCode::kIoError, "inode " + ToString(inode) +
                                    ": its last changes were lost, with its write lease or in a power cut; "
                                    "check its contents and attributes"};
}

}  // namespace

void UntoldLosses::Add(InodeId inode, Lost what) {
  const MutexLock lock(mu_);
  if (what == Lost::kMetadata || !losses_.contains(inode)) losses_.Put(inode, what);
  if (losses_.size() > kMaxUntoldLosses) losses_.PopOldest();
}

void UntoldLosses::OnEmptied(InodeId inode) {
  const MutexLock lock(mu_);
  if (const Lost* lost = losses_.Peek(inode); lost != nullptr && *lost == Lost::kBytes) losses_.Erase(inode);
}

Status UntoldLosses::Take(InodeId inode) {
  const MutexLock lock(mu_);
  return losses_.Erase(inode) ? LostEarlier(inode) : Status::Ok();
}

Status UntoldLosses::TakeAll() {
  const MutexLock lock(mu_);
  if (losses_.empty()) return Status::Ok();
  const InodeId first = losses_.begin()->first;
  losses_.Clear();
  return LostEarlier(first);
}

std::vector<InodeId> UntoldLosses::Inodes() {
  const MutexLock lock(mu_);
  std::vector<InodeId> inodes;
  for (const auto& loss : losses_) inodes.push_back(loss.first);
  return inodes;
}

}  // namespace cairn::client
