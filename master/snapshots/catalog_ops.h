// The requests that list, create, remove and schedule snapshots.
//
// Thread-safety: core thread only.
#pragma once

#include <map>
#include <utility>
#include <vector>

#include "master/snapshots/snapshot_op.h"

namespace cairn::master {

class ScheduleRunner;
class SnapshotRemover;
class SnapshotTaker;

class ListSnapshotsOp final : public SnapshotOp {
 public:
  explicit ListSnapshotsOp(SnapshotCall call) : SnapshotOp(std::move(call)), cursor_(call_.list().sizes()) {}

 private:
  bool Changes() const override { return false; }
  Progress Run() override;
  // One slice. True when all snapshots are counted.
  bool CountSizes(const std::vector<proto::SnapshotRecord>& snapshots);

  proto::SizeCursor cursor_;
  std::map<uint64_t, uint64_t> unique_bytes_;  // by snapshot
  int slices_ = 0;
};

class CreateSnapshotOp final : public SnapshotOp {
 public:
  CreateSnapshotOp(SnapshotCall call, SnapshotTaker& taker) : SnapshotOp(std::move(call)), taker_(taker) {}

 private:
  Progress Run() override;

  SnapshotTaker& taker_;
};

class RemoveSnapshotOp final : public SnapshotOp {
 public:
  RemoveSnapshotOp(SnapshotCall call, SnapshotRemover& remover)
      : SnapshotOp(std::move(call)), remover_(remover) {}

 private:
  Progress Run() override;

  SnapshotRemover& remover_;
};

class ScheduleSnapshotsOp final : public SnapshotOp {
 public:
  ScheduleSnapshotsOp(SnapshotCall call, ScheduleRunner& schedules)
      : SnapshotOp(std::move(call)), schedules_(schedules) {}

 private:
  Progress Run() override;

  ScheduleRunner& schedules_;
};

}  // namespace cairn::master
