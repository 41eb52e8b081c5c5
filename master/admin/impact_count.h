// Adds up what the absence of servers means for chunks, whether they come one by one or by replica set.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>
#include <set>
#include <vector>

#include "master/health/policy_census.h"
#include "master/repair/known_damage.h"
#include "master/servers/copy_fit.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class ImpactCount {
 public:
  struct Harm {
    bool unwritable = false;
    bool unreadable = false;
    bool lost = false;
    bool homeless = false;
  };

  ImpactCount(const MetaReader& reader, const ServerRegistry& servers, const std::set<ServerId>& gone,
              const KnownDamage& damage);

  // The servers being removed, plus draining ones, whose chunks need room too.
  const std::set<ServerId>& leaving() const { return leaving_; }
  Harm AddChunk(ChunkId chunk, const proto::ChunkRecord& record, const proto::Policy& policy, uint64_t bytes);
  // Replaces AddChunk: adds all chunks from the counters and the known damage. Precondition:
  // AllChunksCounted.
  void AddReplicaSets();
  // Without the files. Call once.
  proto::Impact Finish();

 private:
  ReplicaSet WithDamage(ChunkId chunk, ReplicaSet set) const;
  Harm AddHarm(const ReplicaSet& set, ChunkCount count);
  CopyFit::Need NeedOf(const ReplicaSet& set, PlacementRule rule) const;
  // The counters do not know the chunks' policies: the strictest that the set meets, for each storage class.
  std::vector<PlacementRule> LikelyRules(const ReplicaSet& set, const std::vector<PolicyUse>& policies);
  void AddSet(const ReplicaSet& set, ChunkCount count, const std::vector<PolicyUse>& policies);

  const MetaReader& reader_;
  const ServerRegistry& servers_;
  const std::set<ServerId>& gone_;
  const KnownDamage& damage_;
  std::set<ServerId> leaving_;
  CopyFit fit_;
  proto::Impact impact_;
};

}  // namespace cairn::master
