// One run of the whole service: the production master over a disk that forgets, chunkservers with the production
// replica rules, clients with the production lease cache, lease term, write pipeline and reader; clocks of different
// speed; a hostile while, then peace, in which everything must become whole again.
//
// Where the simulation of single chunks (tests/sim/simulation.h) has a master of its own and many chunks' worth of
// histories per second, this one has the master that ships and is slower; they look for different flaws.
//
// Thread-safety: SimulateService may run on several threads at once; a run uses only its own state.
#pragma once

#include "common/service_rules.h"
#include "master/replication/options.h"
#include "tests/sim/simulation.h"

namespace cairn::sim::service {

// Which faults have to meet in one moment; kAny: the seed chooses one of those before it. kTakeBack: faults as they come, and writers that leave
// members out early, and so ask for them back.
// kDisks: disks that are full or slow, and servers that come back when their copies were replaced long ago.
// kForgottenLease: a writer and the master go in one moment, and chunkservers find the new master late.
// kLostAnswer: the master goes while the answer to a recall is on its way.
// kForgetfulServer: one chunkserver forgets what it confirmed to a writer that is gone.
// kAdministrators: faults as they come, while servers are drained, removed and lose their disks and the policy changes; and applications that
// also rename and truncate. At the end everything is as the policy says, and can be deleted.
// kEverything: any of all these together, as the seed chooses; and any set of machines loses power at once, with torn writes.
// kTruncations: applications truncate, write, sync and truncate one open chunk, and die between the master's answer and the replicas'.
// kDestroyedServers, kFullCluster: faults as they come, and then one that does not heal (disaster.h).
// kStaleMaster: faults as they come, and masters that are started on a rolled-back or cloned disk.
// kLapse: clients are cut off for longer than their term, and the master often restarts before they return.
// kMasters: several masters over etcd, with their own faults (master_faults.h) among the others.
// kMasterDrills: several masters and a single incident (master_drills.h).
// kSnapshots: as kEverything, while snapshots are taken and removed (snapshot_user.h).
enum class Focus : uint8_t { kNone, kMasterPower, kPartition, kHungClient, kAny, kTakeBack, kDisks, kLostSession, kForgottenLease, kLostAnswer, kAdministrators, kForgetfulServer, kEverything, kTruncations, kDestroyedServers, kFullCluster, kStaleMaster, kLapse, kMasters, kMasterDrills, kSnapshots };
inline constexpr Focus kLastFocus = Focus::kSnapshots;

struct ServiceOptions {
  uint64_t seed = 1;
  replication::Rules rules;
  ServiceRules service_rules;
  master::LogRules log_rules;
  bool trace = false;
  Focus focus = Focus::kAny;
  const char* drill = "";  // of kMasterDrills; empty: the seed chooses
  int64_t hostile_ms = 20'000;
  int64_t peace_ms = 90'000;  // at most; ends as soon as everything is whole
  int64_t away_ms = 0;        // not 0: a chunkserver goes during the faults, and comes back so long after their end
};

SimulationResult SimulateService(const ServiceOptions& options);

struct ServiceCanary {
  const char* name;
  ServiceRule rule;
  Focus focus;
  uint64_t within_seeds;
  master::LogRule log_rule = master::LogRule::kNone;  // instead of `rule`
  const char* drill = "";
};
const std::vector<ServiceCanary>& ServiceCanaries();

// Runs seeds with the rule broken until one is caught, in a process of its own: a check of the program itself may be what catches it.
struct CanaryCatch {
  uint64_t seed = 0;  // 0: nobody noticed
  std::string how;
};
CanaryCatch CatchCanary(const ServiceCanary& canary);

}  // namespace cairn::sim::service
