// Brings volatile state in line with the metadata: from the records when a term starts, and from the effects
// of each command after that.
//
// Thread-safety: core thread only.
#pragma once

#include "master/state/state_machine.h"

namespace cairn::master {

class ColdKeeper;
class ChunkHistory;
class CommitPipeline;
class CreditTable;
class Erasure;
class EventLog;
class FileLocks;
class HealthWatch;
class LeaseBroker;
class LeaseTable;
class MetaReader;
class Reclaims;
class Reconfigurations;
class Recoveries;
class ReleasedChunkSweeper;
class RepairManager;
class ReplicaAudit;
class RoundClock;
class Scheduler;
class ServerRegistry;
class SessionRegistry;
struct TermIdentity;

class EffectDispatcher {
 public:
  struct Deps {
    const TermIdentity& identity;
    const RoundClock& time;
    Scheduler& scheduler;
    const CommitPipeline& pipeline;
    const MetaReader& meta;
    EventLog& events;
    const ServerRegistry& servers;
    SessionRegistry& sessions;
    LeaseTable& leases;
    LeaseBroker& broker;
    FileLocks& file_locks;
    ChunkHistory& history;
    Recoveries& recoveries;
    Erasure& erasure;
    Reclaims& reclaims;
    ReleasedChunkSweeper& released;
    Reconfigurations& reconfigurations;
    ReplicaAudit& audit;
    RepairManager& repair;
    HealthWatch& health;
    CreditTable& credits;
    ColdKeeper& cold;
  };

  explicit EffectDispatcher(const Deps& deps) : deps_(deps) {}

  // Restores write leases, and resumes the recoveries, deletes and repairs that the last term left
  // unfinished. The sessions must have been loaded.
  void LoadState();
  void Dispatch(const Effects& effects, const proto::LogCommand& command);

 private:
  void UpdateLeases(const Effects& effects);
  void StartRecoveries(const Effects& effects);
  void UpdateChunks(const Effects& effects);
  void UpdatePolicies(const Effects& effects, const proto::LogCommand& command);

  const Deps deps_;
};

}  // namespace cairn::master
