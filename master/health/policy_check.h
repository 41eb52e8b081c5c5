// The part of `cairn fsck` that lists chunks below their policy.
//
// Thread-safety: core thread only; `done` runs there, too.
#pragma once

#include <functional>
#include <map>
#include <vector>

#include "common/chunk_set.h"
#include "master/state/chunks/governed_chunks.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class MetaReader;
class RepairManager;
class RoundClock;
class ServerRegistry;
class Timers;

class PolicyChecker {
 public:
  struct Deps {
    const RoundClock& time;
    Timers& timers;
    const MetaReader& meta;
    const ServerRegistry& servers;
    const RepairManager& repair;
  };

  explicit PolicyChecker(const Deps& deps) : deps_(deps) {}

  // One page. A replica that lags behind a writer is normal and catches up, so the check waits for such
  // chunks, ten seconds at most over all its pages.
  void CheckChunkPolicies(const proto::FsckPolicyRequest& request,
                          std::function<void(proto::FsckPolicyResponse)> done);

 private:
  struct Walk {
    InodeId top;
    GovernedChunks chunks{top};
    ChunkSet seen = {};
  };

  std::vector<ChunkId> NextPage(const proto::FsckPolicyRequest& request, InodeId top,
                                proto::FsckPolicyResponse* response);

  const Deps deps_;
  // Bounded. Each page gets a new number, so that a repeated request skips nothing.
  std::map<uint64_t, Walk> walks_;
  uint64_t last_walk_ = 0;
};

}  // namespace cairn::master
