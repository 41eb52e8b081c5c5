// How well each chunkserver keeps up as the source or target of copies.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <unordered_map>

#include "master/repair/repair_planner.h"

namespace cairn::master {

class Commander;
class RoundClock;
class ServerRegistry;
struct CoreOptions;

class CopyPeers {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    const ServerRegistry& servers;
    Commander& commander;
  };

  explicit CopyPeers(const Deps& deps) : deps_(deps) {}

  bool Hung(ServerId server) const;
  bool NeedsHungServer(const RepairPlan& plan) const;

  // A writer left the server out because it could not keep up.
  void OnTooSlow(ServerId server);
  bool TooSlow(ServerId server) const;

  // A copy from `source` timed out; other sources are preferred for a while.
  void OnTimeout(ServerId source);
  bool Suspect(ServerId source) const;

  void OnCopyStarted(ServerId target, uint64_t bytes) { incoming_bytes_[target] += bytes; }
  void OnCopyEnded(ServerId target, uint64_t bytes) { incoming_bytes_[target] -= bytes; }
  // For the copy that was started last. `bytes_per_second` 0: it has no limit.
  int64_t CopyTimeoutNanos(ServerId target, uint64_t bytes_per_second);

 private:
  const Deps deps_;
  std::unordered_map<ServerId, uint64_t> incoming_bytes_;
  std::unordered_map<ServerId, int64_t> suspect_until_ns_;
  std::unordered_map<ServerId, int64_t> slow_until_;
};

}  // namespace cairn::master
