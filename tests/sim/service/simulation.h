// One run of the whole service: production masters, chunkservers and clients over disks that forget, with clocks of
// different speed; a hostile while, then peace, in which everything must become whole again.
//
// Where the simulation of single chunks (tests/sim/simulation.h) has a master of its own and many chunks' worth of
// histories per second, this one has the master that ships and is slower; they look for different flaws.
//
// Thread-safety: each run is a child process, so the caller must have no other thread.
#pragma once

#include "chunkserver/control/server_rules.h"
#include "client/files/client_rules.h"
#include "common/service_rules.h"
#include "master/replication/options.h"
#include "tests/sim/canary_search.h"
#include "tests/sim/simulation.h"

#include <optional>

namespace cairn::sim::service {

// Which faults have to meet in one moment; kAny: the seed chooses one of those before it. kTakeBack: servers restart often, so that
// writers drop them and ask for them back.
// kDisks: disks that are full or slow, and servers that come back when their copies were replaced long ago.
// kForgottenLease: a writer and the master go in one moment, and chunkservers find the new master late. Or the writer returns late.
// kLostAnswer: the master goes while the answer to a recall is on its way.
// kForgetfulServer: one chunkserver forgets what it confirmed to a writer that is gone.
// kAdministrators: faults as they come, while servers are drained, removed and lose their disks and the policy changes.
// kEverything: any of all these together, as the seed chooses; and any set of machines loses power at once, with torn writes.
// kTruncations: applications truncate often, and die between the master's answer and the replicas'.
// kDestroyedServers, kFullCluster: faults as they come, and then one that does not heal (disaster.h).
// kStaleMaster: faults as they come, and masters that are started on a rolled-back or cloned disk.
// kLapse: clients are cut off for longer than their term, and the master often restarts before they return.
// kMasters: several masters over etcd, with their own faults (master_faults.h) among the others.
// kMasterDrills: several masters and a single incident (master_drills.h).
// kSnapshots: as kEverything, while snapshots are taken and removed (snapshot_user.h).
// kFrozenClients: clients append to one file of many chunks, and freeze inside their calls.
// kFrozenRelay: relay_drill.h. kCalm: no faults, and no call may fail. kDeafClients: the answers of chunkservers are held up.
// kRotatedRestore: restore_drill.h. kOneSidedResets: the master sees the connections of living clients close.
// kTrimmers: as kDeafClients, while record files are consumed and trimmed.
// kVolumes: two clients work in each of two volumes, and one is cut off as the master goes. Odd seeds have a tiny lease budget.
// kConversions: faults strike at the steps of cooling and warming, and two of six servers share a host.
// kLateWriter: late_writer_drill.h.
// kLateSync: late_sync_drill.h.
// kPowerCuts: power_cut_drill.h.
// kTimes: times_drill.h.
// kDataSets: data_set_drill.h.
// kTurns: turns_drill.h.
// kReturns: return_drill.h.
// kReadOnlyDisks: read_only_drill.h.
// kMovedDisks: adoption_drill.h.
enum class Focus : uint8_t { kNone, kMasterPower, kPartition, kHungClient, kAny, kTakeBack, kDisks, kLostSession, kForgottenLease, kLostAnswer, kAdministrators, kForgetfulServer, kEverything, kTruncations, kDestroyedServers, kFullCluster, kStaleMaster, kLapse, kMasters, kMasterDrills, kSnapshots, kFrozenClients, kFrozenRelay, kCalm, kDeafClients, kRotatedRestore, kOneSidedResets, kTrimmers, kVolumes, kConversions, kLateWriter, kLateSync, kPowerCuts, kTimes, kReadOnlyDisks, kMovedDisks, kDataSets, kTurns, kReturns };
inline constexpr Focus kLastFocus = Focus::kReturns;
// For `--focus all`. Half of the seeds get a focus that mixes kinds of fault, and the others any.
Focus FocusOfSeed(uint64_t seed);

// The features that meet in a run.
enum Ingredient : uint32_t { kSnapshots = 1, kQuotas = 2, kRecords = 4, kTransactions = 8, kDrains = 16, kFailover = 32, kRestore = 64, kCold = 128, kClones = 256, kLocks = 512, kFeed = 1024, kMoves = 2048, kCopies = 4096, kMetadata = 8192, kQueues = 16384 };
inline constexpr const char* kIngredientNames[] = {"snapshots", "quotas", "records", "transactions", "drains", "failover", "restore", "cold", "clones", "locks", "feed", "moves", "copies", "metadata", "queues"};
using Mix = uint32_t;
// As `--with` takes it.
std::string MixName(Mix mix);

struct ServiceOptions {
  uint64_t seed = 1;
  ServiceRules service_rules;
  master::LogRules log_rules;
  client::ClientRules client_rules;
  chunkserver::ServerRules server_rules;
  bool trace = false;
  bool trace_messages = false;  // to and from the masters
  Focus focus = Focus::kAny;
  std::optional<Mix> mix;  // empty: the seed chooses. A focus adds what it needs, and removes what it cannot have
  const char* drill = "";  // of kMasterDrills; empty: the seed chooses
  int64_t hostile_ms = 20'000;
  int64_t peace_ms = 90'000;  // at most; ends as soon as everything is whole
  int64_t away_ms = 0;        // not 0: a chunkserver goes during the faults, and comes back so long after their end
};

SimulationResult SimulateService(const ServiceOptions& options);

struct ServiceCanary {
  const char* name;
  uint64_t within_seeds;
  ServiceOptions options;  // with one rule broken
};
const std::vector<ServiceCanary>& ServiceCanaries();

// The same run with no rule broken.
ServiceOptions WithAllRules(ServiceOptions options);
// A check of the program itself may be what catches it.
CanaryCatch CatchCanary(const ServiceCanary& canary);

}  // namespace cairn::sim::service
