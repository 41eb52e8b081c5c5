// An operator who backs the metadata up, and later restores it as docs/operations/backups.md says: the
// chunkservers are stopped, and clients stay.
//
// Thread-safety: none.
#pragma once

#include <memory>

#include "tests/sim/service/cluster.h"

namespace cairn::sim::service {

class Restorer {
 public:
  explicit Restorer(Cluster* cluster) : cluster_(*cluster) {}

  // Keeps the previous backup if no master leads.
  void BackUp();
  void Restore();
  // Of chunks from before the restore: those of the backup, and those that a client has brought back.
  // The workloads notice if one of theirs is among them.
  void AcceptLosses();

 private:
  Cluster& cluster_;
  std::unique_ptr<master::MetaStore> backup_;
  int64_t accept_from_ms_ = 0;
};

}  // namespace cairn::sim::service
