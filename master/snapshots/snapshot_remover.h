// Removes snapshots: hides one at once, and then merges or drops its history in slices.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "master/runtime/slices.h"
#include "master/snapshots/snapshot_deps.h"
#include "proto/cairn/snapshots.pb.h"

namespace cairn::master {

class SnapshotRemover {
 public:
  explicit SnapshotRemover(const SnapshotRemoverDeps& deps);

  // Resumes the removals of earlier terms.
  void Start();
  // Discards what earlier terms left pending. False during the grace period, when clients may replay commands
  // that ran with those snapshots in place.
  bool DiscardAbandoned();
  void Tick() { slices_.Run(); }

  // For a ready snapshot. False: call again soon from `operation`. kBusy if a receive builds on it.
  Result<bool> Remove(const proto::SnapshotRecord& snapshot, OperationId operation);
  // For one that no client has cached.
  void Discard(const proto::SnapshotRecord& snapshot);

 private:
  bool TrimNext();

  const SnapshotRemoverDeps& deps_;
  std::vector<proto::SnapshotRecord> abandoned_;
  std::map<uint64_t, std::set<uint64_t>> removing_;  // snapshots by volume
  uint64_t last_volume_ = 0;                         // volumes take turns
  Slices slices_;
};

}  // namespace cairn::master
