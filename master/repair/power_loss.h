// A seal promises memory, not disks. When all members of a chunk lose power before they have synced it, the record names a stamp that nobody
// has, and nothing of the chunk can be read, not even what was fsynced earlier. The configuration procedure then goes on from the best copy
// that is left; whether it may is decided there (common/replication/recovery.h: never below the durable stamp, and only with W amnesic members).
//
// It is started only where no better copy can turn up: every member has answered, and has all the disks that it had. Otherwise the chunk
// waits for them, or for an operator who accepts the loss (docs/decisions/unsynced-seals-are-given-up.md).
//
// Thread-safety: core thread only.
#pragma once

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

  // Does nothing unless that is the chunk's state. To be called again while it has no current copy: only so
  // many are recovered at a time.
  void RecoverFromPowerLoss(const ChunkFacts& facts, const proto::ChunkRecord& record, uint64_t damaged_chunks);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
