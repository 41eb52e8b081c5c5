// Recovers a file whose writer is gone: every chunk open under its lease goes through the configuration
// procedure and ends sealed; then the lease ends. The inode is locked meanwhile, so that nobody gets a lease
// on it or deletes it. The same operation first finishes a large delete or truncation (cut_slicer.h).
//
// Thread-safety: core thread only.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <unordered_map>

#include "master/chunks/cut_slicer.h"
#include "master/runtime/operation.h"

namespace cairn::master {

class CommitPipeline;
class IdAllocator;
class LeaseBroker;
class LeaseTable;
class MetaReader;
class Reconfigurations;
class RecoverOp;
class RoundClock;
class Scheduler;
struct CoreOptions;

// The recoveries under way, at most one per file.
class Recoveries {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    IdAllocator& ids;
    LeaseTable& leases;
    LeaseBroker& broker;
    Reconfigurations& reconfigurations;
  };

  explicit Recoveries(const Deps& deps) : deps_(deps) {}

  // Starts the recovery of the inode unless it is under way.
  void Ensure(InodeId inode);
  // The same for a file with a cut; and for all such files, at the start of a term.
  void EnsureCut(InodeId inode);
  void ResumeCuts();
  bool Cutting(InodeId inode) const { return cuts_.contains(inode); }
  // Set if the recovery only waits for room on full disks: where the chunks concerned end in the file. Such a
  // file can still be listed, opened, emptied and deleted, which is how room is made.
  std::optional<uint64_t> EndWithoutRoom(InodeId inode);
  // Null if the file is not being recovered.
  const RecoverOp* Running(InodeId inode) const;
  bool empty() const { return running_.empty(); }
  std::vector<InodeId> Inodes() const;

  // Called by the operation.
  bool AdvanceCut(InodeId inode, OperationId operation);  // as CutSlicer::Advance
  void OnFinished(InodeId inode) { running_.erase(inode); }

 private:
  const Deps deps_;
  std::unordered_map<InodeId, OperationId> running_;
  std::unordered_map<InodeId, CutSlicer> cuts_;
};

class RecoverOp final : public Operation {
 public:
  RecoverOp(Recoveries& owner, const Recoveries::Deps& deps, InodeId inode) : owner_(owner), deps_(deps), inode_(inode) {}
  Progress Step() override;
  std::string WaitReason() const override;
  bool Deferrable() const override { return locked_; }
  // The chunks whose procedures have started and not ended.
  const std::set<ChunkId>& chunks() const { return running_; }

 private:
  Recoveries& owner_;
  const Recoveries::Deps& deps_;
  const InodeId inode_;
  bool locked_ = false;
  std::set<ChunkId> running_;
  int64_t started_ns_ = 0;
};

}  // namespace cairn::master
