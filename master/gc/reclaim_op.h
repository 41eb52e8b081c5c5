// Reclaims an inode without names after its last holder closed it: tombstones on W replicas of each chunk,
// then the record goes. Retried silently until the quorum is there.
//
// Thread-safety: core thread only.
#pragma once

#include <memory>
#include <unordered_set>

#include "master/chunks/delete_procedure.h"
#include "master/runtime/operation.h"

namespace cairn::master {

class CommitPipeline;
class IdAllocator;
class LeaseBroker;
class MetaReader;
class Reconfigurations;
class Recoveries;
class RoundClock;
class Scheduler;
class Timers;
struct CoreOptions;

// The reclaims under way, at most one per inode.
class Reclaims {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Timers& timers;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    IdAllocator& ids;
    LeaseBroker& broker;
    Reconfigurations& reconfigurations;
    Deletes& deletes;
    Recoveries& recoveries;
  };

  explicit Reclaims(const Deps& deps) : deps_(deps) {}

  // Starts it unless it is under way.
  void Ensure(InodeId inode);
  // Reclaims the orphans after this one that nobody holds, a page at a time.
  void Resume(InodeId after);
  size_t size() const { return running_.size(); }
  bool empty() const { return running_.empty(); }
  // How many of them were refused at least once and are being retried.
  size_t paused() const { return paused_.size(); }

  // It runs, and has not been refused.
  bool Advances(InodeId inode) const { return running_.contains(inode) && !paused_.contains(inode); }

  // Called by the operation.
  void OnRefused(InodeId inode) { paused_.insert(inode); }
  void OnFinished(InodeId inode) {
    running_.erase(inode);
    paused_.erase(inode);
  }

 private:
  const Deps deps_;
  std::unordered_set<InodeId> running_;
  std::unordered_set<InodeId> paused_;
};

class ReclaimOp final : public Operation {
 public:
  ReclaimOp(Reclaims& owner, const Reclaims::Deps& deps, InodeId inode) : owner_(owner), deps_(deps), inode_(inode) {}
  Progress Step() override;
  std::string WaitReason() const override;
  bool Deferrable() const override { return true; }

 private:
  Progress RetryLater();

  Reclaims& owner_;
  const Reclaims::Deps& deps_;
  const InodeId inode_;
  std::shared_ptr<DeleteProcedure> procedure_;
  bool waiting_ = false;
};

}  // namespace cairn::master
