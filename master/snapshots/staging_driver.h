// Carries restores and committed receives through their phases (proto/cairn/staging.proto), whatever becomes
// of those who asked, and frees stagings that their receivers have left.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "master/snapshots/snapshot_deps.h"
#include "master/state/streams/staging.h"

namespace cairn::master {

class SnapshotTaker;

inline constexpr int64_t kStagingSliceNanos = 3 * kNanosPerMilli;
inline constexpr int64_t kStagingPauseNanos = kNanosPerMilli;

class StagingDriver {
 public:
  StagingDriver(const StagingDeps& deps, SnapshotTaker& taker) : deps_(deps), taker_(taker) {}

  void Start();
  void Tick();

  // Stores the record, and does the work that its phase calls for.
  void Store(proto::StagingRecord staging);
  // Precondition: the volume is not between two states.
  void End(proto::StagingRecord staging, const Status& outcome);
  Status Apply(const proto::StagingCmd& step, const proto::Credentials& caller = {});
  // What is being done, for people.
  std::string Describe(const proto::StagingRecord& staging) const;
  const SnapshotTaker& taker() const { return taker_; }

 private:
  class DriveOp;

  void Drive(uint64_t volume);

  const StagingDeps& deps_;
  SnapshotTaker& taker_;
  std::map<uint64_t, OperationId> running_;  // by volume, until its staging is done
};

}  // namespace cairn::master
