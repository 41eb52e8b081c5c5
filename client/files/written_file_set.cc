#include "client/files/written_file_set.h"

#include <utility>

namespace cairn::client {
namespace {

constexpr size_t kMaxUntoldLosses = 100'000;

Status LostWhileClosed(InodeId inode) {
  return {StatusCode::kIoError, "inode " + ToString(inode) +
                                    ": its last changes were lost with its write lease after it was closed; "
                                    "check its contents and attributes"};
}

}  // namespace

void WrittenFileSet::Mark(const FilePtr& file, bool unsynced) {
  file->access_noted_until_ns.store(0, std::memory_order_relaxed);
  {
    MutexLock lock(file->mu);
    if (unsynced) ++file->data_changes;
    if (std::exchange(file->written, true)) return;
  }
  Keep(file);
}

void WrittenFileSet::Keep(const FilePtr& file) {
  MutexLock lock(mu_);
  by_inode_.emplace(file->inode, file);
}

void WrittenFileSet::Forget(const FilePtr& file) {
  MutexLock attach_lock(file->attach_mu);
  if (file->attached.kind == LeaseKind::kWrite) return;
  MutexLock lock(mu_);
  MutexLock file_lock(file->mu);
  by_inode_.erase(file->inode);
  file->written = false;
}

void WrittenFileSet::Clear() {
  std::unordered_map<InodeId, FilePtr> dropped_unlocked;
  MutexLock lock(mu_);
  dropped_unlocked.swap(by_inode_);
}

std::vector<FilePtr> WrittenFileSet::Files() {
  std::vector<FilePtr> files;
  MutexLock lock(mu_);
  files.reserve(by_inode_.size());
  for (const auto& [inode, file] : by_inode_) files.push_back(file);
  return files;
}

std::vector<FilePtr> WrittenFileSet::Files(const std::vector<InodeId>& among) {
  std::vector<FilePtr> files;
  MutexLock lock(mu_);
  for (const InodeId inode : among) {
    if (const auto found = by_inode_.find(inode); found != by_inode_.end()) files.push_back(found->second);
  }
  return files;
}

void WrittenFileSet::LoseUncommitted(OpenFile& file, uint64_t answered_renewal) {
  MutexLock lock(mu_);
  MutexLock file_lock(file.mu);
  if (client::LoseUncommitted(file, answered_renewal)) KeepLossIfClosed(file);
}

void WrittenFileSet::NoteBytesLost(OpenFile& file) {
  if (file.write_failure_told) return;  // as on Linux, an error that was seen is not repeated to later opens
  MutexLock lock(mu_);
  MutexLock file_lock(file.mu);
  KeepLossIfClosed(file);
}

void WrittenFileSet::KeepLossIfClosed(const OpenFile& file) {
  if (file.handles > 0) return;
  untold_losses_.Put(file.inode);
  if (untold_losses_.size() > kMaxUntoldLosses) untold_losses_.PopOldest();
}

Status WrittenFileSet::TakeLoss(InodeId inode) {
  MutexLock lock(mu_);
  return untold_losses_.Erase(inode) ? LostWhileClosed(inode) : Status::Ok();
}

Status WrittenFileSet::TakeLosses() {
  MutexLock lock(mu_);
  if (untold_losses_.empty()) return Status::Ok();
  const InodeId first = untold_losses_.begin()->first;
  untold_losses_.Clear();
  return LostWhileClosed(first);
}

std::vector<InodeId> WrittenFileSet::UntoldLosses() {
  MutexLock lock(mu_);
  std::vector<InodeId> inodes;
  for (const auto& loss : untold_losses_) inodes.push_back(loss.first);
  return inodes;
}

void WrittenFileSet::InheritLoss(InodeId inode) {
  MutexLock lock(mu_);
  untold_losses_.Put(inode);
}

}  // namespace cairn::client
