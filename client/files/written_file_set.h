// The files with a write lease: write-back has yet to commit them or to lower the lease. The set pins them
// beyond their last close.
//
// Thread-safety: any thread; mu_ comes before OpenFile::mu.
#pragma once

#include <unordered_map>
#include <vector>

#include "client/files/open_file.h"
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

 private:
  Mutex mu_;
  std::unordered_map<InodeId, FilePtr> by_inode_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::client
