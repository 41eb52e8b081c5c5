#include "master/runtime/scheduler.h"

#include <utility>
#include <vector>

namespace cairn::master {

OperationId Scheduler::StartOperation(std::unique_ptr<Operation> operation) {
  const OperationId id = next_operation_++;
  operation->id = id;
  operations_.emplace(id, std::move(operation));
  runnable_.insert(id);
  return id;
}

void Scheduler::WakeInode(InodeId inode) { runnable_.merge(inodes_.TakeSleepers(inode)); }

void Scheduler::WakeGraceWaiters() {
  for (OperationId waiter : grace_waiters_) Wake(waiter);
}

void Scheduler::DeferWhatMayWait() {
  std::erase_if(runnable_, [this](OperationId id) {
    const auto it = operations_.find(id);
    if (it == operations_.end() || !it->second->Deferrable()) return false;
    Defer(id);
    return true;
  });
}

void Scheduler::ResumeOne() {
  runnable_.insert(is_deferred_.extract(deferred_.front()));
  deferred_.pop_front();
}

void Scheduler::StepOldest() {
  const OperationId id = *runnable_.begin();
  runnable_.erase(runnable_.begin());
  auto it = operations_.find(id);
  if (it == operations_.end()) return;
  const std::vector<InodeId> waited = inodes_.StopWaiting(id);
  grace_waiters_.erase(id);
  Operation* operation = it->second.get();  // stays valid: the map's nodes do not move
  if (operation->Step() == Progress::kFinished) {
    inodes_.StopWaiting(id);
    grace_waiters_.erase(id);
    operations_.erase(id);
  }
  for (InodeId inode : waited) {
    if (!inodes_.IsWaiting(inode, id)) WakeInode(inode);
  }
}

}  // namespace cairn::master
