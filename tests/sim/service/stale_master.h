// The accident of a master that is started on an old copy of its disk, until somebody notices and starts the
// right one. The copy is either plainly rolled back, or a clone that has run by itself and has a history of
// its own.
//
// The checkers know nothing of the copy: every promise has to hold as if the master had only been away.
//
// Thread-safety: none.
#pragma once

#include <cstdint>

#include "tests/sim/service/cluster.h"

namespace cairn::sim::service {

class StaleMaster {
 public:
  explicit StaleMaster(Cluster* cluster)
      : cluster_(*cluster),
        world_(cluster->world),
        network_(cluster->kernel.network()),
        master_(*cluster->single),
        copy_(&world_, &cluster->master_clock, master_.options()) {}

  // Takes a copy, or starts the one that was taken.
  void Act();

 private:
  void RunCopy();

  Cluster& cluster_;
  World& world_;
  Network& network_;
  MasterNode& master_;
  MasterNode copy_;
  uint64_t copied_index_ = 0;  // 0: there is no copy
};

}  // namespace cairn::sim::service
