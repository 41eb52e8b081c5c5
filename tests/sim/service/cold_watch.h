// Checks the order of a conversion: a stripe is right, placed apart and whole before the replicas go,
// and a quorum has the replicas of a warmed chunk.
//
// Thread-safety: none.
#pragma once

#include <map>
#include <utility>

#include "tests/sim/service/cluster.h"

namespace cairn::sim::service {

class ColdWatch {
 public:
  explicit ColdWatch(Cluster* cluster);

 private:
  void OnCommand(NodeId server, const proto::ChunkCommand& command);
  void CheckErasure(ChunkId stored, const proto::ChunkRecord& record);
  void CheckParities(ChunkId chunk, const proto::ChunkRecord& record);
  void CheckWarmed();

  Cluster& cluster_;
  World& world_;
  std::map<std::pair<uint64_t, NodeId>, ChunkId> placed_;  // fragments, by epoch and host
  std::map<ChunkId, uint64_t> warming_;                    // the epoch of the new replicas
};

}  // namespace cairn::sim::service
