// Checks every change of every replica: equal stamps mean equal bytes, a stamp never goes back, and an epoch
// of a chunk has one writer.
//
// Thread-safety: none.
#pragma once

#include <map>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "common/replication/types.h"
#include "tests/sim/service/register.h"
#include "tests/sim/world.h"

namespace cairn::sim::service {

struct StoredReplica;

class ReplicaWatch {
 public:
  explicit ReplicaWatch(World* world) : world_(*world) {}

  // Null stands for no replica.
  void OnChanged(ServerId server, ChunkId chunk, const StoredReplica* before, const StoredReplica* after);
  void OnMutation(const replication::Mutation& mutation, std::span<const std::byte> data);
  // The only replica at this stamp gets zeros for its bad blocks.
  void OnSalvage(ChunkId chunk, Stamp stamp) { fingerprints_.erase({chunk, stamp}); }
  // Cells that were written before it ended may now come from another client than the one they name.
  void OnCopy(const Change* copy) { copies_.push_back(copy); }
  // Whether enough servers have ever stored some of this write.
  bool HasQuorum(uint64_t write) { return appliers_[write].size() >= least_write_quorum; }
  // How many servers have ever had it.
  size_t CopiesOf(ChunkId chunk, Stamp stamp) { return holders_[{chunk, stamp}].size(); }

  uint32_t least_write_quorum = 2;  // of any policy in this run

 private:
  World& world_;
  std::map<std::pair<ChunkId, Stamp>, uint64_t> fingerprints_;
  std::map<std::pair<ChunkId, Epoch>, NodeId> writers_;
  std::map<std::pair<ChunkId, Stamp>, std::set<ServerId>> holders_;
  std::map<uint32_t, std::set<ServerId>> appliers_;
  std::vector<const Change*> copies_;
};

}  // namespace cairn::sim::service
