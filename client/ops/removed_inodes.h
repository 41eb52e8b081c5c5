// The last attributes of directories, FIFOs and the like whose names were removed here: a process may have one open, or as its working
// directory, and fstat(2) of it works on a local file system. Regular files are kept for those who have them open.
// Thread-safety: any thread.
#pragma once

#include <optional>

#include "client/client.h"
#include "common/lru.h"
#include "common/mutex.h"

namespace cairn::client {

class RemovedInodes {
 public:
  explicit RemovedInodes(CacheListener* listener) : listener_(listener) {}  // may be null

  void Add(Attributes attr, const std::string& link_target = {}) {
    attr.nlink = 0;
    const bool has_content = attr.type == FileType::kRegular || attr.type == FileType::kSymlink;
    if (!has_content) attr.size = 0;
    if (listener_ != nullptr && listener_->KeepRemoved(attr, link_target)) return;
    if (has_content) return;  // whoever found it meanwhile looks again
    const MutexLock lock(mu_);
    removed_.Put(attr.inode, attr);
    if (removed_.size() > kMost) removed_.PopOldest();
  }
  std::optional<Attributes> Find(InodeId inode) const {
    const MutexLock lock(mu_);
    if (const Attributes* attr = removed_.Peek(inode)) return *attr;
    return std::nullopt;
  }

 private:
  static constexpr size_t kMost = 1'024;  // removed last; those before answer ESTALE
  CacheListener* const listener_;
  mutable Mutex mu_;
  Lru<InodeId, Attributes> removed_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::client
