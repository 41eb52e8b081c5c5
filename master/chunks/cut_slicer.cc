#include "master/chunks/cut_slicer.h"

#include <utility>

#include "master/log/commit_pipeline.h"
#include "master/log/id_allocator.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/lease_broker.h"
#include "master/state/queries.h"

namespace cairn::master {

bool CutSlicer::Advance(OperationId operation, int64_t now_ns) {
  const auto file = InodeRecordOf(deps_.pipeline.reader(), inode_);
  if (last_index_ != 0 && (!file || !file->has_cut())) {
    // No client can bring a slice back after a loss of power, so its later writes would meet the old slots.
    if (!file || deps_.pipeline.durable_index() >= last_index_ ||
        !deps_.rules.Hold(ServiceRule::kCutEndIsDurable)) {
      deps_.scheduler.inodes().EndProgress(inode_);
      return true;
    }
    deps_.pipeline.WhenDurable(last_index_, deps_.scheduler.Waker(operation));
    return false;
  }
  // A log that is full or slow must not make the batch grow.
  if (deps_.pipeline.committed_index() < previous_index_) {
    if (wake_ns_ <= now_ns) {
      wake_ns_ = now_ns + kNanosPerMilli;
      deps_.scheduler.WakeAt(wake_ns_, operation);
    }
    return false;
  }
  proto::LogCommand command;
  command.set_new_epoch(deps_.ids.NextEpoch().value());
  command.mutable_drop_slice()->set_inode(inode_.value());
  deps_.pipeline.Apply(command);
  previous_index_ = std::exchange(last_index_, deps_.pipeline.log_index());
  deps_.broker.OnWorkAdvancing(inode_);
  deps_.scheduler.Defer(operation);
  return false;
}

}  // namespace cairn::master
