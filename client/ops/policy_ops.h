// Replication policies, free space and usage. None is cached.
//
// Thread-safety: any thread; it has no mutable state of its own.
#pragma once

#include "client/files/master_calls.h"

namespace cairn::client {

class PolicyOps {
 public:
  explicit PolicyOps(MasterCalls* master);

  // As in Client.
  Result<SpaceUsage> StatFs(InodeId inode);
  Result<TreeUsage> GetUsage(const Caller& caller, InodeId directory, UsageQuery query);
  Result<PolicyPair> GetPolicy(const Caller& caller, InodeId directory);
  Result<PolicyPair> SetPolicy(const Caller& caller, InodeId directory, const Policy& own);

 private:
  MasterCalls* const master_;
};

}  // namespace cairn::client
