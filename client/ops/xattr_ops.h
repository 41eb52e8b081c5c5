// Extended attributes. Values are not cached, but their absence is: the kernel asks for security.capability
// before every write.
//
// Thread-safety: any thread; it has no mutable state of its own.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "client/cache/lease_cache.h"
#include "client/files/commit_sender.h"
#include "client/files/lease_gate.h"
#include "client/files/master_calls.h"

namespace cairn::client {

class XattrOps {
 public:
  XattrOps(LeaseCache* cache, MasterCalls* master, LeaseGate* gate, CommitSender* commits);

  // As in Client.
  Result<std::string> GetXattr(const Caller& caller, InodeId inode, const std::string& name);
  Result<std::vector<std::string>> ListXattr(const Caller& caller, InodeId inode);
  Status SetXattr(const Caller& caller, InodeId inode, const std::string& name, const std::string& value,
                  uint32_t flags);
  Status RemoveXattr(const Caller& caller, InodeId inode, const std::string& name);

 private:
  LeaseCache* const cache_;
  MasterCalls* const master_;
  LeaseGate* const gate_;
  CommitSender* const commits_;
};

}  // namespace cairn::client
