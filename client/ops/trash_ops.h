// The trash: deleted files that are kept for a while.
//
// Thread-safety: any thread; it has no mutable state of its own.
#pragma once

#include <string>
#include <vector>

#include "client/files/master_calls.h"

namespace cairn::client {

class TrashOps {
 public:
  explicit TrashOps(MasterCalls* master);

  // As in Client.
  Result<std::vector<TrashEntry>> ListTrash(const Caller& caller, InodeId after);
  Result<Entry> Undelete(const Caller& caller, InodeId inode, InodeId new_parent,
                         const std::string& new_name);
  Status PurgeTrash(const Caller& caller, const std::vector<InodeId>& inodes);

 private:
  MasterCalls* const master_;
};

}  // namespace cairn::client
