// One master's part in a replicated log: founds or joins it, follows it, campaigns, leads and resigns. It has
// no threads. Its owner steps it from two, so that syncs and trims never delay an append:
//
//   core thread:        step = Step(); then by step.role:
//     kLeader           create a Leader over log() unless there is one, and run its rounds.
//                       If a round fails: destroy the Leader, Resign(), and Step() again.
//     kNeedsSeed        copy a store from View().seed_sources while both threads go on stepping. Then destroy
//                       this object, replace the store, and construct another with the same options.
//     any but kLeader   destroy the Leader if there is one. Two terms always have such a step between them.
//   background thread:  Maintain(), every options.poll_ns or so.
//
// Thread-safety: as noted at each group of methods. No lock is held across a call to etcd or the store.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "master/log/metadata_log.h"
#include "master/replication/kv_service.h"
#include "master/replication/options.h"
#include "master/replication/replication_view.h"

namespace cairn::master {

class Replicator {
 public:
  struct Stepped {
    MasterRole role = MasterRole::kJoining;
    int64_t next_ns = 0;  // when the next step is due; an earlier one does no harm
  };

  // `store` may be newly created (any cluster id), a single master's, or replicated. All must outlive this.
  Replicator(const ReplicationOptions& options, KvService* kv, MetaStore* store, const Clock* clock);
  ~Replicator();

  // Core thread.

  // An error ends the process: the store failed, or another live master has this name (kAlreadyExists).
  Result<Stepped> Step();
  // The same object in every term. It reports the end of a term as kUnavailable.
  MetadataLog& log();
  // Closes the window and lets `successor` (empty: anybody) take over at once. This master stops leading even
  // after an error; the others then wait out its window. Does nothing unless it leads.
  Status Resign(const std::string& successor = "");
  // For a clean stop, after the last Maintain: resigns, syncs the store and reports this master as stopped.
  Status Stop();

  // Background thread.

  // Syncs the store, writes the member record, trims and compacts, each when due. An error ends the process.
  Status Maintain();

  // Any thread, without I/O.

  ReplicationView View() const;
  const ReplicationCounters& counters() const;
  // Sets LogMember::details.
  void SetDetails(std::string details);
  // Sets LogMember::security.
  void SetSecurity(std::string security);

  // Any thread; these wait for etcd.

  // Brings View().members up to date.
  Status RefreshMembers();
  // Checks that `name` can take over, or picks the best standby if it is empty. The result is for Resign.
  Result<std::string> ChooseSuccessor(const std::string& name);
  // Forgets a master. kFailedPrecondition while it runs; kNotFound.
  Status RemoveMember(const std::string& name);

 private:
  struct Parts;
  const std::unique_ptr<Parts> parts_;
};

}  // namespace cairn::master
