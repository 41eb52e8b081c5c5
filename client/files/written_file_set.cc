#include "client/files/written_file_set.h"

#include <utility>

namespace cairn::client {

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
  MutexLock lock(mu_);
  MutexLock file_lock(file->mu);
  if (file->lease.writing()) return;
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

}  // namespace cairn::client
