// Answers a ChangesRequest with one page.
//
// Thread-safety: core thread only.
#pragma once

#include <utility>

#include "master/sessions/volume_gate.h"
#include "master/snapshots/snapshot_op.h"
#include "master/state/streams/changes.h"

namespace cairn::master {

class ListChangesOp final : public SnapshotOp {
 public:
  using SnapshotOp::SnapshotOp;

 private:
  Progress Run() override {
    // During a restore the live volume is not a tree.
    if (call_.changes().to() == 0 && !deps_.gate.Admit(InodeId(call_.root()), LeaseMode::kNone, id))
      return Progress::kWaiting;
    Result<proto::ChangesResult> page = ListChanges(deps_.meta, volume(), call_.changes());
    if (!page.ok()) return Fail(page.status());
    proto::SnapshotReply reply;
    *reply.mutable_changes() = *std::move(page);
    return Answer(reply);
  }
};

}  // namespace cairn::master
