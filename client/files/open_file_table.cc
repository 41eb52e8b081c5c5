#include "client/files/open_file_table.h"

#include <chrono>

#include "client/interrupt.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

}  // namespace

FilePtr OpenFileTable::Open(InodeId inode, uint64_t chunk_bytes) {
  MutexLock lock(mu_);
  Entry& entry = by_inode_[inode];
  FilePtr file = entry.pin.lock();
  if (!file) {
    file = FilePtr(new OpenFile(shared_, inode, chunk_bytes, make_file_data_(inode, chunk_bytes)),
                   [this](OpenFile* unpinned) { Drop(unpinned); });
    entry = {file.get(), file};
  }
  MutexLock file_lock(file->mu);
  ++file->handles;
  return file;
}

OpenFileTable::Released OpenFileTable::Release(OpenFile& file) {
  MutexLock lock(mu_);
  MutexLock file_lock(file.mu);
  if (--file.handles > 0) return {};
  file.idle_since_ns = shared_.clock->NowNanos();
  return {.last = true,
          .held_at_master = std::exchange(file.held_at_master, false),
          .orphan = std::exchange(file.orphan, false) ? BeginLeaving({file.inode}) : Leaving()};
}

void OpenFileTable::Drop(OpenFile* file) {
  const std::unique_ptr<OpenFile> destroyed_unlocked(file);
  MutexLock lock(mu_);
  if (FindLocked(file->inode) == file) by_inode_.erase(file->inode);  // unless it was opened anew already
}

FilePtr OpenFileTable::Find(InodeId inode) const {
  MutexLock lock(mu_);
  const auto it = by_inode_.find(inode);
  return it == by_inode_.end() ? nullptr : it->second.pin.lock();
}

std::vector<FilePtr> OpenFileTable::All() const {
  std::vector<FilePtr> files;
  MutexLock lock(mu_);
  files.reserve(by_inode_.size());
  for (const auto& [inode, entry] : by_inode_) {
    if (FilePtr file = entry.pin.lock()) files.push_back(std::move(file));
  }
  return files;
}

OpenFileTable::Leaving OpenFileTable::LeaveIfClosed(InodeId inode) {
  MutexLock lock(mu_);
  if (OpenFile* file = FindLocked(inode)) {
    MutexLock file_lock(file->mu);
    if (file->handles > 0) return {};
  }
  return BeginLeaving({inode});
}

OpenFileTable::Leaving OpenFileTable::MarkOrphan(InodeId inode, OpenFile* file) {
  MutexLock lock(mu_);
  if (file != nullptr) {
    MutexLock file_lock(file->mu);
    file->orphan = true;
    if (file->handles > 0) return {};
  }
  return BeginLeaving({inode});
}

OpenFileTable::Leaving OpenFileTable::LeaveOrHold(const std::vector<InodeId>& inodes) {
  std::vector<InodeId> closed;
  MutexLock lock(mu_);
  for (const InodeId inode : inodes) {
    if (!HoldIfOpenLocked(inode)) closed.push_back(inode);
  }
  return BeginLeaving(std::move(closed));
}

bool OpenFileTable::HoldIfOpen(InodeId inode) {
  MutexLock lock(mu_);
  return HoldIfOpenLocked(inode);
}

Status OpenFileTable::AwaitNotLeaving(InodeId inode, Deadline deadline) {
  MutexLock lock(mu_);
  while (leaving_.contains(inode)) {
    AboutToWait();
    left_.WaitFor(mu_, milliseconds(50));
    if (ThreadInterrupted()) return Status(StatusCode::kInterrupted, "interrupted while the file is removed");
    if (steady_clock::now() >= deadline)
      return Status(StatusCode::kTimeout,
                    "inode " + ToString(inode) + ": the master does not answer whether it was removed");
  }
  return Status::Ok();
}

OpenFile* OpenFileTable::FindLocked(InodeId inode) const {
  const auto it = by_inode_.find(inode);
  return it == by_inode_.end() ? nullptr : it->second.file;
}

bool OpenFileTable::HoldIfOpenLocked(InodeId inode) {
  OpenFile* file = FindLocked(inode);
  if (file == nullptr) return false;
  MutexLock file_lock(file->mu);
  file->held_at_master |= file->handles > 0;
  return file->handles > 0;
}

OpenFileTable::Leaving OpenFileTable::BeginLeaving(std::vector<InodeId> inodes) {
  leaving_.insert(inodes.begin(), inodes.end());
  return {this, std::move(inodes)};
}

void OpenFileTable::EndLeaving(const std::vector<InodeId>& inodes) {
  MutexLock lock(mu_);
  for (const InodeId inode : inodes) leaving_.erase(leaving_.find(inode));
  left_.NotifyAll();
}

}  // namespace cairn::client
