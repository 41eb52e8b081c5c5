// Gathers what the master knows of a chunk and of the servers, and has repair_planner.h plan its next step.
//
// Thread-safety: core thread only.
#pragma once

#include <map>
#include <vector>

#include "master/repair/copy_peers.h"
#include "master/repair/repair_attempts.h"
#include "master/repair/repair_planner.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

class ChunkEvidence;
class ForgottenWrites;
class MetaReader;
class Reconfigurations;
class ReplicaAudit;
class RoundClock;
class ServerRegistry;
class SpareRoom;
class Stripes;
struct CoreOptions;

class ChunkAssessor {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    const MetaReader& meta;
    const ServerRegistry& servers;
    ChunkEvidence& evidence;
    const ForgottenWrites& forgotten;
    const Reconfigurations& reconfigurations;
    const ReplicaAudit& audit;
    const Stripes& stripes;
    const SpareRoom& room;
  };

  ChunkAssessor(const Deps& deps, const RepairAttempts& attempts, const CopyPeers& peers,
                const RepairQueue& queue)
      : deps_(deps), attempts_(attempts), peers_(peers), queue_(queue) {}

  ChunkFacts FactsOf(ChunkId chunk, const proto::ChunkRecord& record) const;
  RepairPlan PlanOf(const ChunkFacts& facts) const;
  RepairPlan PlanOf(ChunkId chunk, const proto::ChunkRecord& record) const {
    return PlanOf(FactsOf(chunk, record));
  }

  // For every copy that does not replace a lost one.
  bool HasRoomForMove(ServerId target, const ChunkFacts& facts) const;
  // The polling interval for a chunk that no event will wake. It grows with the number of such chunks.
  int64_t WaitNanos(int64_t least_ns) const;
  // The chunk's relatives should follow this copy, although it is not on record yet.
  void OnCopyStarted(const proto::ChunkRecord& record, ServerId target);

 private:
  MemberFacts FactsOfMember(ChunkId chunk, const proto::ChunkRecord& record, ServerId id) const;
  void ChooseDrain(ChunkFacts* facts) const;
  RepairPlan PlanAmong(const ChunkFacts& facts, const std::vector<PlacementServer>& servers,
                       uint64_t seed) const;
  std::vector<PlacementServer> Targets(const ChunkFacts& facts) const;
  // Marks those servers as full that have no room for a move, if the plan is one.
  RepairPlan PlanWithinRoom(const ChunkFacts& facts, std::vector<PlacementServer>* servers) const;
  RepairPlan PlanBesideFamily(const ChunkFacts& facts, std::vector<PlacementServer> servers) const;

  const Deps deps_;
  const RepairAttempts& attempts_;
  const CopyPeers& peers_;
  const RepairQueue& queue_;
  std::map<uint64_t, ServerId> family_targets_;  // bounded
};

}  // namespace cairn::master
