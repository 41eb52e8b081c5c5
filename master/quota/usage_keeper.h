// The background work of the usage ledger: counts inodes that are older than it, and passes changes up the
// tree. Its progress is stored, so the next term continues it.
//
// Thread-safety: core thread only.
#pragma once

#include "master/runtime/slices.h"

namespace cairn::master {

class CommitPipeline;
class EventLog;
class RoundClock;
class SpaceGuard;

class UsageKeeper {
 public:
  struct Deps {
    const RoundClock& time;
    Timers& timers;
    CommitPipeline& pipeline;
    const SpaceGuard& space;
    EventLog& events;
  };

  explicit UsageKeeper(const Deps& deps);

  void Tick() { slices_.Run(); }

 private:
  bool Step();

  const Deps deps_;
  Slices slices_;
};

}  // namespace cairn::master
