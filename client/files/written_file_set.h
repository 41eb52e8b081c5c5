// The files with a write lease: write-back has yet to commit them or to lower the lease. The set pins them
// beyond their last close.
//
// Thread-safety: any thread; mu_ comes before OpenFile::mu.
#pragma once

#include <unordered_map>
#include <vector>

#include "client/files/open_file.h"
#include "common/lru.h"
#include "common/mutex.h"

namespace cairn::client {

class WrittenFileSet {
 public:
  // Something is to be committed; `unsynced`: and to be synced by the next fsync.
  void Mark(const FilePtr& file, bool unsynced = true);
  // Adds a file whose data has just been attached to a write lease.
  void Keep(const FilePtr& file);
  // Removes the file, unless it has a write lease again.
  void Forget(const FilePtr& file);
  void Clear();

  std::vector<FilePtr> Files();
  std::vector<FilePtr> Files(const std::vector<InodeId>& among);

  // As the free function. If the file is closed, the loss is kept for TakeLoss.
  void LoseUncommitted(OpenFile& file, uint64_t answered_renewal);
  // The file's buffered bytes are about to be dropped. The loss is kept in the same way.
  void NoteBytesLost(OpenFile& file);
  // An error, once, if the file lost changes while no handle was there to be told.
  Status TakeLoss(InodeId inode);
  // The same for all files.
  Status TakeLosses();

  // For a handover.
  std::vector<InodeId> UntoldLosses();
  void InheritLoss(InodeId inode);

 private:
  void KeepLossIfClosed(const OpenFile& file) CAIRN_REQUIRES(mu_) CAIRN_REQUIRES(file.mu);

  Mutex mu_;
  std::unordered_map<InodeId, FilePtr> by_inode_ CAIRN_GUARDED_BY(mu_);
  Lru<InodeId> untold_losses_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::client
