// Takes snapshots, one at a time per volume. The work does not depend on whoever asked for it.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>

#include "master/snapshots/snapshot_deps.h"
#include "master/snapshots/space_meter.h"
#include "proto/cairn/snapshots.pb.h"

namespace cairn::master {

class SnapshotRemover;

inline constexpr size_t kMaxSnapshotsPerVolume = 1024;

struct TakeProgress {
  bool done = false;  // the snapshot is ready and durable
  std::string text;   // otherwise: what it waits for
};

class SnapshotTaker {
 public:
  SnapshotTaker(const SnapshotDeps& deps, const TakeDeps& take_deps, SnapshotRemover& remover,
                SpaceMeter& meter)
      : deps_(deps), take_deps_(take_deps), remover_(remover), meter_(meter) {}

  // Why Take would refuse at once: a bad or used name or guid, or too many snapshots.
  Status Check(const proto::SnapshotRecord& wanted) const;
  // Starts taking `wanted` (volume, name, guid; optionally created, schedule, received), or tells how far
  // that is. Call it until it is done or fails; a call after a failure starts over. While the volume's gate
  // is closed, only a received snapshot is taken.
  Result<TakeProgress> Take(const proto::SnapshotRecord& wanted, const std::string& actor,
                            SpaceMeter::Asker asker = SpaceMeter::Asker::kTenant);

 private:
  struct Running {
    std::string guid;
    OperationId operation = 0;
  };
  struct Failure {
    uint64_t volume = 0;
    std::string guid;
    Status status;
  };

  const SnapshotDeps& deps_;
  const TakeDeps& take_deps_;
  SnapshotRemover& remover_;
  SpaceMeter& meter_;
  std::map<uint64_t, Running> running_;  // by volume
  std::deque<Failure> failures_;         // the latest that nobody has asked for yet
};

}  // namespace cairn::master
