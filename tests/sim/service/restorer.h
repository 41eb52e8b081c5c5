// An operator who backs the metadata up, and later restores it as docs/reference/recovery.md says: the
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
  // Takes the copy on some server's disk in place of the backup. False if no server has one.
  bool TakeCopy();
  void Restore();
  // Of chunks from before the restore: those of the backup, and those that a client has brought back.
  // The workloads notice if one of theirs is among them.
  void AcceptLosses();

 private:
  Cluster& cluster_;
  std::unique_ptr<master::MetaStore> backup_;
  uint64_t first_backup_index_ = 0;  // older metadata may lack the files that the workloads prepared
  int64_t accept_from_ms_ = 0;
};

}  // namespace cairn::sim::service
