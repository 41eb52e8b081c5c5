// Stores the schedules, takes their snapshots when they are due, and removes those beyond their retention.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "master/snapshots/snapshot_deps.h"
#include "master/state/snapshots/schedules.h"
#include "proto/cairn/snapshots.pb.h"

namespace cairn::master {

class SnapshotRemover;
class SnapshotTaker;

class ScheduleRunner {
 public:
  ScheduleRunner(const SnapshotDeps& deps, SnapshotTaker& taker, SnapshotRemover& remover)
      : deps_(deps), taker_(taker), remover_(remover) {}

  void Start();
  void Tick();

  // Adds a schedule, or changes the interval and retention of the one with that name.
  Status Set(uint64_t volume, const proto::SnapshotSchedule& wanted);
  // These return false if there is none.
  bool Remove(uint64_t volume, const std::string& name);
  bool SetHold(uint64_t volume, const std::string& name, bool held);

 private:
  class Run;
  struct Entry {
    proto::SnapshotSchedule schedule;
    OperationId run = 0;
    int64_t not_before_ns = 0;
  };

  Status Check(uint64_t volume, const proto::SnapshotSchedule& wanted) const;
  void Store(const proto::SnapshotSchedule& schedule);

  const SnapshotDeps& deps_;
  SnapshotTaker& taker_;
  SnapshotRemover& remover_;
  std::map<std::string, Entry> entries_;  // by their keys in the store
};

}  // namespace cairn::master
