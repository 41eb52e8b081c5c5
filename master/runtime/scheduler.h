// Owns the operations under way (operation.h) and steps those that were woken, oldest first.
//
// Timers and callbacks refer to an operation by id, because it may finish before they run.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <set>
#include <unordered_map>

#include "master/runtime/inode_queue.h"
#include "master/runtime/operation.h"
#include "master/runtime/timers.h"

namespace cairn::master {

class Scheduler {
 public:
  explicit Scheduler(Timers& timers) : timers_(timers) {}

  // The first step comes later in this round.
  OperationId StartOperation(std::unique_ptr<Operation> operation);
  // Puts that step off until the operation is woken.
  void Postpone(OperationId operation) { runnable_.erase(operation); }
  // Null if it has finished or is no T.
  template <typename T>
  T* FindOperation(OperationId operation) {
    auto it = operations_.find(operation);
    return it == operations_.end() ? nullptr : dynamic_cast<T*>(it->second.get());
  }

  // Steps it later in this round. Ids of finished operations are ignored.
  void Wake(OperationId operation) { runnable_.insert(operation); }
  std::function<void()> Waker(OperationId operation) {
    return [this, operation] { Wake(operation); };
  }
  void WakeAt(int64_t when_ns, OperationId operation) { timers_.At(when_ns, Waker(operation)); }

  // Steps it in the next round, behind that round's messages.
  void Defer(OperationId operation) {
    if (is_deferred_.insert(operation).second) deferred_.push_back(operation);
  }
  // The same for all runnable operations that allow it.
  void DeferWhatMayWait();
  size_t deferred() const { return deferred_.size(); }
  // Wakes the one that has waited longest. Precondition: there is one.
  void ResumeOne();

  // Waits for an inode or for the end of the grace period last until the operation's next step.
  InodeQueue& inodes() { return inodes_; }
  void WakeInode(InodeId inode);
  void WaitForGrace(OperationId operation) { grace_waiters_.insert(operation); }
  void WakeGraceWaiters();

  bool runnable() const { return !runnable_.empty(); }
  // Precondition: runnable().
  void StepOldest();

 private:
  Timers& timers_;
  InodeQueue inodes_;
  OperationId next_operation_ = 1;
  std::unordered_map<OperationId, std::unique_ptr<Operation>> operations_;
  std::set<OperationId> runnable_;
  std::deque<OperationId> deferred_;
  std::set<OperationId> is_deferred_;
  std::set<OperationId> grace_waiters_;
};

}  // namespace cairn::master
