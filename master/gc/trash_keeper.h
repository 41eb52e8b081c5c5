// Ends what is in the trash: when its time is over, and, the oldest first, when servers run out of space: then only what has a copy on one of them.
//
// Thread-safety: none; owned by the core thread.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "common/ids.h"
#include "master/state/trash.h"

namespace cairn::master {

class CommitPipeline;
class EventLog;
class MetaReader;
class Reclaims;
class RoundClock;
class ServerRegistry;

class TrashKeeper {
 public:
  struct Deps {
    const RoundClock& time;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    EventLog& events;
    const ServerRegistry& servers;
    const Reclaims& reclaims;
  };

  explicit TrashKeeper(const Deps& deps) : deps_(deps) {}
  // A master that starts cannot tell downtime from a wrong clock, so neither counts against the time in the trash.
  void Start();
  void OnClockJump(int64_t jump_seconds);
  void Tick();
  // The servers that are nearly full; the first of them in words.
  std::set<ServerId> ShortOfSpace(std::string* reason) const;

 private:
  void PurgeExpired();
  void PurgeForSpace();
  void PurgeBeyondQuotas();
  bool HasCopyOn(const std::set<ServerId>& servers, InodeId inode, size_t* looks) const;

  const Deps deps_;
  int64_t next_ns_ = 0;
  int64_t next_clock_ns_ = 0;
  int64_t next_early_ns_ = 0;
  int64_t short_since_ns_ = 0;  // of space, or since the last early purge; 0: not short
  TrashPlace looked_at_;        // up to there nothing (more) helps the servers that are short
};

}  // namespace cairn::master
