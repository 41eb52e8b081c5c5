// Drops the slots that a large delete or truncation has cut off (master/state/chunks/cuts.h), a slice per
// round.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>

#include "common/ids.h"
#include "common/service_rules.h"
#include "master/runtime/inode_queue.h"

namespace cairn::master {

class CommitPipeline;
class IdAllocator;
class LeaseBroker;
class Scheduler;

class CutSlicer {
 public:
  struct Deps {
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    IdAllocator& ids;
    LeaseBroker& broker;
    ServiceRules rules;
  };

  CutSlicer(const Deps& deps, InodeId inode) : deps_(deps), inode_(inode) {}

  // True when the file may be used again. Otherwise `operation` is woken to call again.
  bool Advance(OperationId operation, int64_t now_ns);

 private:
  const Deps deps_;
  const InodeId inode_;
  // Log indexes of the last two slices.
  uint64_t last_index_ = 0;
  uint64_t previous_index_ = 0;
  int64_t wake_ns_ = 0;
};

}  // namespace cairn::master
