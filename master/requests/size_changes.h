// The requests that wait to change a file's size. Later messages of the same session about that file assume
// the new size, and must not overtake them.
//
// Thread-safety: core thread only.
#pragma once

#include <map>
#include <set>
#include <utility>

#include "master/runtime/inode_queue.h"

namespace cairn::master {

class SizeChanges {
 public:
  void Add(SessionId session, InodeId inode, OperationId operation) {
    waiting_[{session, inode}].insert(operation);
  }
  void Remove(SessionId session, InodeId inode, OperationId operation) {
    const auto found = waiting_.find({session, inode});
    if (found == waiting_.end()) return;
    found->second.erase(operation);
    if (found->second.empty()) waiting_.erase(found);
  }
  bool Pending(SessionId session, InodeId inode) const { return waiting_.contains({session, inode}); }
  bool PendingBefore(SessionId session, InodeId inode, OperationId operation) const {
    const auto found = waiting_.find({session, inode});
    return found != waiting_.end() && *found->second.begin() < operation;
  }

 private:
  std::map<std::pair<SessionId, InodeId>, std::set<OperationId>> waiting_;
};

}  // namespace cairn::master
