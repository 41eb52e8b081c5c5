// Compares what a single master tells clients with what its disk and the replicas hold. Applications would
// notice a difference only if a power failure and other faults met at the right moment.
//
// Thread-safety: none.
#pragma once

#include <map>
#include <set>
#include <utility>

#include "tests/sim/service/cluster.h"

namespace cairn::sim::service {

class GrantWatch {
 public:
  explicit GrantWatch(Cluster* cluster);

 private:
  Excuse WhyDiskIsNoWitness() const;
  void OnReply(const proto::Reply& reply);
  void LookForever();
  void CheckGreeting(const proto::HelloReply& hello);
  void CheckRevocationIsDurable(const proto::Lease& lease);
  void CheckConfigurationIsDurable(const proto::ChunkLayout& layout);
  void CheckSealIsCurrent(const proto::ChunkLayout& layout);

  Cluster& cluster_;
  World& world_;
  std::map<SessionId, Tick> greeted_;
  std::set<std::pair<ChunkId, Epoch>> fences_;
  std::set<std::pair<InodeId, Epoch>> expiring_;  // write leases that were held late in their session's term
};

}  // namespace cairn::sim::service
