// Deletes the chunks that lost their last reference outside an unlink (master/state/chunks/chunk_refs.h).
// Each has a quorum delete of its own, so one whose servers are away holds up no other. Refusals are retried.
//
// Thread-safety: core thread only.
#pragma once

#include "master/runtime/inode_queue.h"

namespace cairn::master {

class CommitPipeline;
class Deletes;
class IdAllocator;
class MetaReader;
class Reconfigurations;
class RoundClock;
class Scheduler;
class ServerRegistry;
struct CoreOptions;

class ReleasedChunkSweeper {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    IdAllocator& ids;
    const ServerRegistry& servers;
    Reconfigurations& reconfigurations;
    Deletes& deletes;
  };

  explicit ReleasedChunkSweeper(const Deps& deps) : deps_(deps) {}

  // Sweeps until no released chunk is left, unless that is under way.
  void Ensure();

 private:
  const Deps deps_;
  OperationId sweep_ = 0;
};

}  // namespace cairn::master
