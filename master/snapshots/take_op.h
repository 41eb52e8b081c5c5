// Takes one snapshot: flush, pause the writers, commit, sync the data, publish (docs/design/snapshots.md).
// It gives way to a restore or receive by ending without a snapshot or a failure.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "master/snapshots/data_sync.h"
#include "master/snapshots/snapshot_deps.h"

namespace cairn::master {

class SnapshotRemover;

class TakeSnapshotOp final : public Operation {
 public:
  using Failed = std::function<void(const Status&)>;

  TakeSnapshotOp(const SnapshotDeps& deps, const TakeDeps& take_deps, SnapshotRemover& remover,
                 proto::SnapshotRecord wanted, std::string actor, Failed failed);
  Progress Step() override;
  std::string WaitReason() const override;

 private:
  enum class Phase : uint8_t { kBeginning, kFlushing, kPausing, kSyncing, kPublishing };

  Progress Begin();
  Progress Flush();
  Progress Pause();
  Progress Sync();
  Progress Publish();

  void RecallWriters();
  bool WritersDone();
  // Bars writers exactly during kPausing.
  Progress Enter(Phase phase);
  Progress Poll();
  Progress StartOver(const std::string& why);
  Progress GiveUp(const Status& why);
  void Undo();

  const SnapshotDeps& deps_;
  const TakeDeps& take_deps_;
  SnapshotRemover& remover_;
  const proto::SnapshotRecord wanted_;
  const std::string actor_;
  const Failed failed_;

  Phase phase_ = Phase::kBeginning;
  int64_t phase_since_ns_;
  int64_t wake_ns_ = 0;
  size_t attempt_ = 0;
  Epoch began_;
  std::vector<std::pair<InodeId, Epoch>> writers_;  // the leases that it waits for
  std::optional<proto::SnapshotRecord> pending_;
  std::optional<DataSync> sync_;
};

}  // namespace cairn::master
