// The inodes that lost changes of which no program is known to have heard. As on Linux, the next fsync
// reports such a loss, through whichever handle.
//
// Thread-safety: any thread; no other lock is taken under mu_.
#pragma once

#include <vector>

#include "common/ids.h"
#include "common/lru.h"
#include "common/mutex.h"
#include "common/status.h"

namespace cairn::client {

enum class Lost : bool { kBytes, kMetadata };

class UntoldLosses {
 public:
  void Add(InodeId inode, Lost what);
  // The file was truncated to nothing, so its lost bytes no longer matter.
  void OnEmptied(InodeId inode);
  // An error, once.
  Status Take(InodeId inode);
  Status TakeAll();
  std::vector<InodeId> Inodes();

 private:
  Mutex mu_;
  Lru<InodeId, Lost> losses_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::client
