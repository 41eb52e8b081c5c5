// Random faults of several masters and their etcd. They overlap freely and end by themselves. The one limit
// is that a disk is wiped only after the master wiped before has caught up.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "tests/sim/service/master_group.h"

namespace cairn::sim::service {

class MasterFaults {
 public:
  // `peers`: the clients and chunkservers.
  MasterFaults(World* world, MasterGroup* group, std::vector<NodeId> peers)
      : world_(*world), group_(*group), peers_(std::move(peers)) {}

  // Starts all masters on empty disks, in any order. Some lose power while the log is founded.
  void BootAll();
  // No fault begins after `until`, and all have ended soon after it.
  void Begin(int64_t until);
  void InjectOne();
  // Any fault of one machine.
  void Strike(ReplicatedMaster& victim);

 private:
  int64_t Duration();
  // Strikes the leader when it next waits for etcd in a round, or at the deadline.
  void StrikeInCommit(int64_t deadline);
  void Restart(ReplicatedMaster& victim);
  void Wipe(ReplicatedMaster& victim);
  void AwaitReseeded(const ReplicatedMaster& victim);
  void Partition(NodeId victim);
  void HandOver();
  void FillEtcd();

  World& world_;
  MasterGroup& group_;
  const std::vector<NodeId> peers_;
  int64_t until_ = 0;
  bool one_is_wiped_ = false;
};

}  // namespace cairn::sim::service
