// The accident of a master that is started on an old copy of its disk, until somebody notices and starts the
// right one. The copy is either plainly rolled back, or a clone that has run by itself and has a history of
// its own.
//
// The checkers know nothing of the copy: every promise has to hold as if the master had only been away.
//
// Thread-safety: none.
#pragma once

#include <memory>
#include <vector>

#include "tests/sim/service/master_node.h"
#include "tests/sim/service/server_node.h"

namespace cairn::sim::service {

class StaleMaster {
 public:
  StaleMaster(World* world, Network* network, const Clock* clock, MasterNode* master,
              const std::vector<std::unique_ptr<ServerNode>>* servers)
      : world_(*world),
        network_(*network),
        master_(*master),
        servers_(*servers),
        copy_(world, clock, master->options()) {}

  // Takes a copy, or starts the one that was taken.
  void Act();

 private:
  void RunCopy();

  World& world_;
  Network& network_;
  MasterNode& master_;
  const std::vector<std::unique_ptr<ServerNode>>& servers_;
  MasterNode copy_;
  uint64_t copied_index_ = 0;  // 0: there is no copy
};

}  // namespace cairn::sim::service
