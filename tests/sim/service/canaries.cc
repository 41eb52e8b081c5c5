// The rules of the service, broken one at a time.
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstring>

#include "common/check.h"
#include "tests/sim/service/simulation.h"

namespace cairn::sim::service {
namespace {

ServiceCanary LogCanary(const char* name, master::LogRule rule, const char* drill = "") {
  return {name, ServiceRule::kNone, *drill == '\0' ? Focus::kMasters : Focus::kMasterDrills, 300, rule, drill};
}

}  // namespace

const std::vector<ServiceCanary>& ServiceCanaries() {
  // Of those with 3000 one seed in some hundred shows it, and which one changes with every version.
  static const std::vector<ServiceCanary> canaries = {
      {"count_from_sending", ServiceRule::kCountFromSending, Focus::kPartition, 300},
      {"lease_margin", ServiceRule::kLeaseMargin, Focus::kPartition, 300},
      {"recall_drops_cache", ServiceRule::kRecallDropsCache, Focus::kAny, 300},
      {"returned_stays_returned", ServiceRule::kReturnedStaysReturned, Focus::kAny, 1000},
      {"forgetful_master_ends_reads", ServiceRule::kForgetfulMasterEndsReads, Focus::kMasterPower, 3000},
      {"recall_before_grant", ServiceRule::kRecallBeforeGrant, Focus::kAny, 300},
      {"kept_is_held", ServiceRule::kKeptIsHeld, Focus::kAny, 1000},
      {"term_runs_out", ServiceRule::kTermRunsOut, Focus::kAny, 300},
      {"evicted_is_not_renewed", ServiceRule::kEvictedIsNotRenewed, Focus::kHungClient, 300},
      {"grace_period", ServiceRule::kGracePeriod, Focus::kMasterPower, 300},
      {"lapse_is_remembered", ServiceRule::kLapseIsRemembered, Focus::kLapse, 300},
      {"ids_reserved_durably", ServiceRule::kIdsReservedDurably, Focus::kMasterPower, 300},
      {"tail_kept", ServiceRule::kTailKept, Focus::kMasterPower, 300},
      {"tail_waits_for_all", ServiceRule::kTailWaitsForAll, Focus::kMasterPower, 300},
      {"lost_stays_lost", ServiceRule::kLostStaysLost, Focus::kLostSession, 3000},
      {"erase_after_durable_delete", ServiceRule::kEraseAfterDurableDelete, Focus::kMasterPower, 300},
      {"forgotten_is_asked_for", ServiceRule::kForgottenIsAskedFor, Focus::kForgottenLease, 3000},
      {"activation_durable", ServiceRule::kActivationDurable, Focus::kMasterPower, 3000},
      {"fork_is_durable", ServiceRule::kForkIsDurable, Focus::kSnapshots, 300},
      {"floor_above_all", ServiceRule::kFloorAboveAll, Focus::kForgetfulServer, 1000},
      {"history_is_witnessed", ServiceRule::kHistoryIsWitnessed, Focus::kStaleMaster, 300},
      {"unknown_is_kept", ServiceRule::kUnknownIsKept, Focus::kMasterPower, 1000},
      {"opened_is_recovered", ServiceRule::kOpenedIsRecovered, Focus::kAny, 300},
      {"size_follows_bytes", ServiceRule::kSizeFollowsBytes, Focus::kAny, 300},
      {"delete_asks_all_chunks", ServiceRule::kDeleteAsksAllChunks, Focus::kAny, 300},
      {"last_copy_is_enough", ServiceRule::kLastCopyIsEnough, Focus::kDestroyedServers, 300},
      {"full_disks_recover", ServiceRule::kFullDisksRecover, Focus::kFullCluster, 300},
      LogCanary("append_is_fenced", master::LogRule::kAppendIsFenced),
      LogCanary("ambiguous_is_resent", master::LogRule::kAmbiguousIsResent, "lost replies"),
      LogCanary("window_gates_output", master::LogRule::kWindowGatesOutput, "frozen leader"),
      LogCanary("window_from_sending", master::LogRule::kWindowFromSending),
      LogCanary("wait_out_window", master::LogRule::kWaitOutWindow),
      LogCanary("drift_margin", master::LogRule::kDriftMargin, "frozen leader"),
      LogCanary("silent_before_resign", master::LogRule::kSilentBeforeResign),
      LogCanary("catch_up_before_leading", master::LogRule::kCatchUpBeforeLeading),
      LogCanary("batches_are_split", master::LogRule::kBatchesAreSplit),
      LogCanary("orphans_are_deleted", master::LogRule::kOrphansAreDeleted, "crashed leader"),
      LogCanary("local_keys_stay_local", master::LogRule::kLocalKeysStayLocal, "lost replies"),
      LogCanary("gaps_are_detected", master::LogRule::kGapsAreDetected, "dead standby"),
      LogCanary("chain_is_checked", master::LogRule::kChainIsChecked, "restored etcd"),
      LogCanary("peers_witness_the_log", master::LogRule::kPeersWitnessTheLog, "restored etcd"),
      LogCanary("trim_only_durable", master::LogRule::kTrimOnlyDurable),
      LogCanary("seeding_pins_the_log", master::LogRule::kSeedingPinsTheLog, "wiped standby"),
      LogCanary("absent_are_left_behind", master::LogRule::kAbsentAreLeftBehind, "dead standby"),
      LogCanary("history_is_compacted", master::LogRule::kHistoryIsCompacted, "dead standby"),
  };
  return canaries;
}

CanaryCatch CatchCanary(const ServiceCanary& canary) {
  int pipe_ends[2];
  CAIRN_CHECK(pipe(pipe_ends) == 0);
  const pid_t child = fork();
  CAIRN_CHECK(child >= 0);
  if (child == 0) {
    close(pipe_ends[0]);
    for (uint64_t seed = 1; seed <= canary.within_seeds; ++seed) {
      (void)!write(pipe_ends[1], &seed, sizeof(seed));
      const SimulationResult result = SimulateService({.seed = seed, .service_rules = {canary.rule}, .log_rules = {canary.log_rule}, .focus = canary.focus, .drill = canary.drill});
      if (result.failure.empty()) continue;
      (void)!write(pipe_ends[1], result.failure.data(), result.failure.size());
      _exit(0);
    }
    _exit(1);
  }
  close(pipe_ends[1]);
  CanaryCatch caught;
  uint64_t seed = 0;
  std::string said;
  for (char buffer[4096]; true;) {
    const ssize_t got = read(pipe_ends[0], buffer, sizeof(buffer));
    if (got <= 0) break;
    said.append(buffer, static_cast<size_t>(got));
  }
  close(pipe_ends[0]);
  size_t at = 0;  // seeds count up from 1, what follows the last one is text
  for (uint64_t next = 0; at + sizeof(next) <= said.size(); at += sizeof(next)) {
    std::memcpy(&next, said.data() + at, sizeof(next));
    if (next != seed + 1) break;
    seed = next;
  }
  int status = 0;
  waitpid(child, &status, 0);
  if (WIFEXITED(status) && WEXITSTATUS(status) == 0) caught = {seed, said.substr(at)};
  if (WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT) caught = {seed, "a check of the program stopped it"};
  return caught;
}

}  // namespace cairn::sim::service
