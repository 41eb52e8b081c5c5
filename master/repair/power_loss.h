// A seal promises memory, not disks. When all members of a chunk lose power before they have synced it, the record names a stamp that nobody
// has, and nothing of the chunk can be read, not even what was fsynced earlier. The configuration procedure then goes on from the best copy
// that is left; whether it may is decided there (common/replication/recovery.h: never below the durable stamp, and only with W amnesic members).
//
// It is started only where no better copy can turn up: every member has answered, and has all the disks that it had. Otherwise the chunk
// waits for them, or for an operator who accepts the loss (docs/decisions/unsynced-seals-are-given-up.md).
//
// Thread-safety: core thread only.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "master/repair/repair_planner.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

class Deletes;
class LeaseBroker;
class LeaseTable;
class MetaReader;
class Reconfigurations;
class RoundClock;
class ServerRegistry;
class SessionRegistry;

class PowerLossRecovery {
 public:
  struct Deps {
    const RoundClock& time;
    const MetaReader& meta;
    const ServerRegistry& servers;
    const SessionRegistry& sessions;
    LeaseTable& leases;
    LeaseBroker& broker;
    Reconfigurations& reconfigurations;
    Deletes& deletes;
  };

  explicit PowerLossRecovery(const Deps& deps) : deps_(deps) {}

  // No member has the seal, and none can get it back.
  bool SealIsGone(const ChunkFacts& facts, const proto::ChunkRecord& record) const;
  // These two for such a chunk: now, because somebody waits; or in its turn.
  void Start(ChunkId chunk, const proto::ChunkRecord& record);
  void Enqueue(ChunkId chunk) { queued_.insert(chunk); }
  // Those whose turn it is. The caller looks at each again, and starts it.
  std::vector<ChunkId> TakeDue();

  bool Running(ChunkId chunk) const { return running_.contains(chunk); }
  // Rollbacks are queued or under way, apart from those that are stuck.
  bool Advancing() const { return !queued_.empty() || CountYoung() != 0; }

 private:
  size_t CountYoung() const;

  const Deps deps_;
  std::set<ChunkId> queued_;            // the audit has an entry for each
  std::map<ChunkId, int64_t> running_;  // since when
};

}  // namespace cairn::master
