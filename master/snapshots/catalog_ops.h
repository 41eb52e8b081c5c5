// The requests that list, create, remove, hold and schedule snapshots.
//
// Thread-safety: core thread only.
#pragma once

#include <map>
#include <utility>
#include <vector>

#include "master/runtime/round_clock.h"
#include "master/snapshots/snapshot_op.h"

namespace cairn::master {

class ScheduleRunner;
class SnapshotRemover;
class SnapshotTaker;

class ListSnapshotsOp final : public SnapshotOp {
 public:
  ListSnapshotsOp(SnapshotCall call, SpaceMeter& meter)
      : SnapshotOp(std::move(call)), meter_(meter), arrived_ns_(deps_.time.now()) {}

 private:
  bool Changes() const override { return false; }
  Progress Run() override;

  SpaceMeter& meter_;
  const int64_t arrived_ns_;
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

class HoldSnapshotsOp final : public SnapshotOp {
 public:
  HoldSnapshotsOp(SnapshotCall call, ScheduleRunner& schedules)
      : SnapshotOp(std::move(call)), schedules_(schedules) {}

 private:
  Progress Run() override;

  ScheduleRunner& schedules_;
};

}  // namespace cairn::master
