// Ends what is in the trash: when its time is over, or a volume's trash is at its limit. For servers that run
// out of space, see early_purge.h.
//
// Thread-safety: none; owned by the core thread.
#pragma once

#include <cstdint>

#include "common/ids.h"
#include "master/state/trash.h"

namespace cairn::master {

class CommitPipeline;
class EventLog;
class MetaReader;
class Reclaims;
class RoundClock;

class TrashKeeper {
 public:
  struct Deps {
    const RoundClock& time;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    EventLog& events;
    const Reclaims& reclaims;
  };

  explicit TrashKeeper(const Deps& deps) : deps_(deps) {}
  // A master that starts cannot tell downtime from a wrong clock, so neither counts against the time in the trash.
  void Start();
  void OnClockJump(int64_t jump_seconds);
  void Tick();

 private:
  void PurgeExpired();
  void PurgeBeyondQuotas();

  const Deps deps_;
  int64_t next_ns_ = 0;
  int64_t next_clock_ns_ = 0;
};

}  // namespace cairn::master
