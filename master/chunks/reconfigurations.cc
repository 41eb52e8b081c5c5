#include "master/chunks/reconfigurations.h"

#include <memory>

#include "master/chunks/reconfigure_op.h"
#include "master/log/commit_pipeline.h"
#include "master/runtime/scheduler.h"

namespace cairn::master {

OperationId Reconfigurations::Start(ReconfigureRequest request, ReconfigureDone done) {
  const ChunkId chunk = request.chunk;
  CAIRN_CHECK(Running(chunk) == nullptr, "two configuration procedures for one chunk");
  const OperationId id = deps_.scheduler.StartOperation(
      std::make_unique<ReconfigureOp>(*this, deps_, std::move(request), std::move(done)));
  running_[chunk] = id;
  return id;
}

ReconfigureOp* Reconfigurations::Running(ChunkId chunk) {
  const auto it = running_.find(chunk);
  auto* op = it == running_.end() ? nullptr : deps_.scheduler.FindOperation<ReconfigureOp>(it->second);
  return op == nullptr || op->decided() ? nullptr : op;
}

void Reconfigurations::OnServerUp(ServerId server) {
  for (const auto& [chunk, id] : running_) {
    if (auto* op = deps_.scheduler.FindOperation<ReconfigureOp>(id)) op->OnServerUp(server);
  }
}

bool Reconfigurations::YieldsToDelete(ChunkId chunk) {
  ReconfigureOp* op = Running(chunk);
  return op == nullptr || op->YieldsToDelete();
}

void Reconfigurations::OnActivated(InodeId inode, uint64_t log_index, OperationId procedure) {
  HoldWriters(inode, log_index);
  deps_.pipeline.WhenDurable(log_index, deps_.scheduler.Waker(procedure));
}

void Reconfigurations::HoldWriters(InodeId inode, uint64_t log_index) {
  activations_[inode] = log_index;
  deps_.pipeline.WhenEventuallyDurable(log_index, [this, inode, log_index] {
    const auto it = activations_.find(inode);
    if (it != activations_.end() && it->second == log_index) activations_.erase(it);
  });
}

void Reconfigurations::OnFinished(ChunkId chunk, OperationId procedure) {
  const auto it = running_.find(chunk);
  if (it != running_.end() && it->second == procedure) running_.erase(it);  // another may have begun since
}

}  // namespace cairn::master
