// Answers a CloneRequest. A large file takes several slices, between which both files stay locked, so the
// clone shows one instant of the source. A repeat starts over.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <utility>

#include "master/snapshots/snapshot_op.h"

namespace cairn::master {

class CloneFileOp final : public SnapshotOp {
 public:
  CloneFileOp(SnapshotCall call, const CloneDeps& deps) : SnapshotOp(std::move(call)), clone_deps_(deps) {}
  Progress Step() override;

 private:
  Progress Run() override;
  Status CheckRequest() const;
  // These return false when the request has to wait, or *failure is set.
  bool TakeFiles(Status* failure);
  bool FitsQuota(Status* failure);
  bool SourceIsDecided(Status* failure);
  Progress ShareSlice();
  void ReleaseFiles();

  const CloneDeps& clone_deps_;
  const InodeId source_{call_.clone().source()};
  const InodeId target_{call_.clone().target()};
  InodeWaits waits_{clone_deps_.waits, *this, wait_limit_};
  WriterWait writers_{clone_deps_.quota, *this};
  bool locked_ = false;
  uint64_t next_index_ = 0;
  int credit_recalls_ = 0;
};

}  // namespace cairn::master
