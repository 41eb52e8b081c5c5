// Answers a DifferencesRequest. A server that has both chunks tells which blocks they do not share, so that
// a sender need not read the others. Without its answer, the whole chunk may differ.
//
// Thread-safety: core thread only.
#pragma once

#include <memory>
#include <optional>

#include "master/servers/commander.h"
#include "master/snapshots/snapshot_op.h"

namespace cairn::master {

class DifferencesOp final : public SnapshotOp {
 public:
  DifferencesOp(SnapshotCall call, const SharingDeps& sharing)
      : SnapshotOp(std::move(call)), sharing_(sharing) {}

 private:
  bool Changes() const override { return false; }
  Progress Run() override;
  // False: they share nothing, or no server has both.
  bool Ask(ChunkId one, ChunkId other);

  const SharingDeps& sharing_;
  std::shared_ptr<std::optional<CommandOutcome>> outcome_;  // null until a server was asked
};

}  // namespace cairn::master
