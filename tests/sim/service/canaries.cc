// The rules of the service, broken one at a time.
#include "tests/sim/service/simulation.h"

namespace cairn::sim::service {
namespace {

ServiceCanary Canary(const char* name, ServiceRule rule, Focus focus, uint64_t within_seeds, Mix mix = 0) {
  return {name, within_seeds, {.service_rules = {rule}, .focus = focus, .mix = mix}};
}

ServiceCanary ClientCanary(const char* name, client::ClientRule rule, Focus focus, uint64_t within_seeds) {
  return {name, within_seeds, {.client_rules = {rule}, .focus = focus, .mix = 0}};
}

ServiceCanary DrillCanary(const char* name, ServiceRule rule, const char* drill) {
  return {name, 100, {.service_rules = {rule}, .focus = Focus::kMasterDrills, .mix = 0, .drill = drill}};
}

ServiceCanary LogCanary(const char* name, master::LogRule rule, const char* drill = "") {
  return {name, 300, {.log_rules = {rule}, .focus = *drill == '\0' ? Focus::kMasters : Focus::kMasterDrills, .mix = 0, .drill = drill}};
}

}  // namespace

const std::vector<ServiceCanary>& ServiceCanaries() {
  // Of those with 3000 one seed in some hundred shows it, and which one changes with every version.
  static const std::vector<ServiceCanary> canaries = {
      Canary("count_from_sending", ServiceRule::kCountFromSending, Focus::kPartition, 300),
      Canary("lease_margin", ServiceRule::kLeaseMargin, Focus::kPartition, 300),
      Canary("recall_drops_cache", ServiceRule::kRecallDropsCache, Focus::kAny, 300),
      Canary("returned_stays_returned", ServiceRule::kReturnedStaysReturned, Focus::kCalm, 3000),
      Canary("forgetful_master_ends_reads", ServiceRule::kForgetfulMasterEndsReads, Focus::kMasterPower, 300),
      Canary("recall_before_grant", ServiceRule::kRecallBeforeGrant, Focus::kAny, 300),
      Canary("kept_is_held", ServiceRule::kKeptIsHeld, Focus::kAny, 1000),
      Canary("term_runs_out", ServiceRule::kTermRunsOut, Focus::kHungClient, 300),
      Canary("evicted_is_not_renewed", ServiceRule::kEvictedIsNotRenewed, Focus::kHungClient, 300),
      Canary("grace_period", ServiceRule::kGracePeriod, Focus::kMasterPower, 300),
      Canary("lapse_is_remembered", ServiceRule::kLapseIsRemembered, Focus::kLapse, 300),
      Canary("ids_reserved_durably", ServiceRule::kIdsReservedDurably, Focus::kMasterPower, 300),
      Canary("tail_kept", ServiceRule::kTailKept, Focus::kMasterPower, 300),
      Canary("tail_waits_for_all", ServiceRule::kTailWaitsForAll, Focus::kMasterPower, 300),
      Canary("lost_stays_lost", ServiceRule::kLostStaysLost, Focus::kLostSession, 1000),
      Canary("erase_after_durable_delete", ServiceRule::kEraseAfterDurableDelete, Focus::kMasterPower, 300),
      Canary("forgotten_is_asked_for", ServiceRule::kForgottenIsAskedFor, Focus::kForgottenLease, 300),
      {"forgotten_is_closed", 100, {.server_rules = {chunkserver::ServerRule::kForgottenIsClosed}, .focus = Focus::kLateWriter, .mix = 0}},
      Canary("roll_back_is_told", ServiceRule::kRollBackIsTold, Focus::kLateSync, 100),
      Canary("writes_use_master_clock", ServiceRule::kWritesUseMasterClock, Focus::kTimes, 20),
      Canary("times_cover_chunks", ServiceRule::kTimesCoverChunks, Focus::kTimes, 20),
      Canary("moved_seal_is_awaited", ServiceRule::kMovedSealIsAwaited, Focus::kMovedDisks, 100),
      Canary("read_only_is_amnesic", ServiceRule::kReadOnlyIsAmnesic, Focus::kReadOnlyDisks, 100),
      {"start_awaits_master", 100, {.server_rules = {chunkserver::ServerRule::kStartAwaitsMaster}, .focus = Focus::kReadOnlyDisks, .mix = 0}},
      Canary("rename_syncs_source", ServiceRule::kRenameSyncsSource, Focus::kPowerCuts, 100),
      Canary("lost_end_is_cut", ServiceRule::kLostEndIsCut, Focus::kPowerCuts, 100),
      Canary("preallocation_stays", ServiceRule::kPreallocationStays, Focus::kPowerCuts, 100),
      Canary("power_cut_is_recorded", ServiceRule::kPowerCutIsRecorded, Focus::kPowerCuts, 100),
      Canary("rollback_is_awaited", ServiceRule::kRollbackIsAwaited, Focus::kPowerCuts, 100),
      Canary("queue_keeps_order", ServiceRule::kQueueKeepsOrder, Focus::kCalm, 100, kQueues),
      Canary("queue_needs_lease", ServiceRule::kQueueNeedsLease, Focus::kLapse, 300, kQueues),
      Canary("access_drains_queue", ServiceRule::kAccessDrainsQueue, Focus::kCalm, 100, kQueues),
      Canary("recall_awaits_queue", ServiceRule::kRecallAwaitsQueue, Focus::kCalm, 100, kQueues),
      Canary("queue_awaits_closes", ServiceRule::kQueueAwaitsCloses, Focus::kAny, 300, kQueues),
      Canary("activation_durable", ServiceRule::kActivationDurable, Focus::kMasterPower, 300),
      Canary("fork_is_durable", ServiceRule::kForkIsDurable, Focus::kSnapshots, 1000),
      Canary("forks_are_adopted", ServiceRule::kForksAreAdopted, Focus::kRotatedRestore, 300),
      Canary("restores_are_remembered", ServiceRule::kRestoresAreRemembered, Focus::kRotatedRestore, 300),
      Canary("floor_above_all", ServiceRule::kFloorAboveAll, Focus::kForgetfulServer, 1000),
      Canary("history_is_witnessed", ServiceRule::kHistoryIsWitnessed, Focus::kStaleMaster, 300),
      Canary("unknown_is_kept", ServiceRule::kUnknownIsKept, Focus::kMasterPower, 1000),
      Canary("opened_is_recovered", ServiceRule::kOpenedIsRecovered, Focus::kAny, 300),
      Canary("size_follows_bytes", ServiceRule::kSizeFollowsBytes, Focus::kAny, 300),
      Canary("delete_asks_all_chunks", ServiceRule::kDeleteAsksAllChunks, Focus::kAny, 300),
      Canary("delete_asks_all_pages", ServiceRule::kDeleteAsksAllPages, Focus::kCalm, 300),
      Canary("cut_is_resumed", ServiceRule::kCutIsResumed, Focus::kMasterPower, 1000),
      Canary("cut_end_is_durable", ServiceRule::kCutEndIsDurable, Focus::kMasterPower, 1000),
      Canary("last_copy_is_enough", ServiceRule::kLastCopyIsEnough, Focus::kDestroyedServers, 300),
      Canary("full_disks_recover", ServiceRule::kFullDisksRecover, Focus::kFullCluster, 300),
      Canary("writer_keeps_to_its_epochs", ServiceRule::kWriterKeepsToItsEpochs, Focus::kFrozenClients, 1000),
      Canary("stalled_relay_is_replaced", ServiceRule::kStalledRelayIsReplaced, Focus::kFrozenRelay, 300),
      Canary("failed_lane_is_replaced", ServiceRule::kFailedLaneIsReplaced, Focus::kFrozenRelay, 100),
      Canary("read_awaits_what_it_saw", ServiceRule::kReadAwaitsWhatItSaw, Focus::kMasters, 100),
      Canary("covered_ends_with_cover", ServiceRule::kCoveredEndsWithCover, Focus::kDataSets, 20),
      Canary("read_ahead_is_checked", ServiceRule::kReadAheadIsChecked, Focus::kTurns, 20),
      Canary("stale_is_not_readmitted", ServiceRule::kStaleIsNotReadmitted, Focus::kReturns, 20),
      Canary("digests_name_version", ServiceRule::kDigestsNameVersion, Focus::kReturns, 40),
      Canary("holder_is_asked", ServiceRule::kHolderIsAsked, Focus::kTurns, 20),
      Canary("mapped_before_answer", ServiceRule::kMappedBeforeAnswer, Focus::kTurns, 20),
      Canary("outdated_pages_are_lost", ServiceRule::kOutdatedPagesAreLost, Focus::kTurns, 20),
      Canary("kept_pages_are_checked", ServiceRule::kKeptPagesAreChecked, Focus::kDataSets, 20),
      Canary("budget_recalls", ServiceRule::kBudgetRecalls, Focus::kVolumes, 100),
      Canary("volume_use_is_recorded", ServiceRule::kVolumeUseIsRecorded, Focus::kVolumes, 100),
      Canary("brief_term_is_kept", ServiceRule::kBriefTermIsKept, Focus::kOneSidedResets, 300),
      Canary("trimmed_is_undecided", ServiceRule::kTrimmedIsUndecided, Focus::kTrimmers, 1000, kRecords),
      Canary("record_is_sought_first", ServiceRule::kRecordIsSoughtFirst, Focus::kDeafClients, 300, kRecords),
      Canary("transaction_recalls", ServiceRule::kTransactionRecalls, Focus::kCalm, 300, kTransactions),
      Canary("credit_is_counted", ServiceRule::kCreditIsCounted, Focus::kCalm, 300, kQuotas),
      Canary("locks_are_reclaimed", ServiceRule::kLocksAreReclaimed, Focus::kLostAnswer, 300, kLocks),
      Canary("contested_lock_is_lost", ServiceRule::kContestedLockIsLost, Focus::kLapse, 1000, kLocks),
      Canary("lost_lock_is_told", ServiceRule::kLostLockIsTold, Focus::kLapse, 300, kLocks),
      Canary("lock_waiter_is_told", ServiceRule::kLockWaiterIsTold, Focus::kCalm, 20, kLocks),
      Canary("feed_is_durable", ServiceRule::kFeedIsDurable, Focus::kMasterPower, 300, kFeed),
      Canary("feed_gap_is_told", ServiceRule::kFeedGapIsTold, Focus::kCalm, 100, kFeed),
      Canary("move_recalls_both", ServiceRule::kMoveRecallsBoth, Focus::kCalm, 20, kMoves),
      Canary("move_fits_quota", ServiceRule::kMoveFitsQuota, Focus::kCalm, 20, kMoves | kQuotas),
      Canary("totals_are_current", ServiceRule::kTotalsAreCurrent, Focus::kCalm, 100, kMoves),
      Canary("stripe_is_verified", ServiceRule::kStripeIsVerified, Focus::kConversions, 1000),
      Canary("writers_beat_cooling", ServiceRule::kWritersBeatCooling, Focus::kConversions, 1000),
      Canary("fragments_are_apart", ServiceRule::kFragmentsAreApart, Focus::kConversions, 1000),
      Canary("switch_is_durable", ServiceRule::kSwitchIsDurable, Focus::kConversions, 1000),
      Canary("new_form_is_whole", ServiceRule::kNewFormIsWhole, Focus::kConversions, 1000),
      Canary("warming_needs_quorum", ServiceRule::kWarmingNeedsQuorum, Focus::kConversions, 1000),
      Canary("fragments_confirm_delete", ServiceRule::kFragmentsConfirmDelete, Focus::kConversions, 1000),
      Canary("forms_are_adopted", ServiceRule::kFormsAreAdopted, Focus::kRotatedRestore, 300, kCold),
      Canary("copies_are_durable", ServiceRule::kCopiesAreDurable, Focus::kMasterPower, 100, kMetadata),
      Canary("copies_catch_up", ServiceRule::kCopiesCatchUp, Focus::kRotatedRestore, 100, kMetadata),
      Canary("erasure_awaits_copies", ServiceRule::kErasureAwaitsCopies, Focus::kRotatedRestore, 100, kMetadata),
      ClientCanary("flush_before_answer", client::ClientRule::kFlushBeforeAnswer, Focus::kCalm, 300),
      ClientCanary("close_waits_for_quorum", client::ClientRule::kCloseWaitsForQuorum, Focus::kCalm, 300),
      ClientCanary("loss_is_told", client::ClientRule::kLossIsTold, Focus::kFrozenClients, 300),
      ClientCanary("fsync_reaches_disks", client::ClientRule::kFsyncReachesDisks, Focus::kEverything, 1000),
      DrillCanary("goodbye_is_confirmed", ServiceRule::kGoodbyeIsConfirmed, "handover"),
      DrillCanary("opened_is_greeted", ServiceRule::kOpenedIsGreeted, "handover"),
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
      LogCanary("only_own_is_founded", master::LogRule::kOnlyOwnIsFounded, "empty etcd"),
      LogCanary("trim_only_durable", master::LogRule::kTrimOnlyDurable),
      LogCanary("seeding_pins_the_log", master::LogRule::kSeedingPinsTheLog, "wiped standby"),
      LogCanary("absent_are_left_behind", master::LogRule::kAbsentAreLeftBehind, "dead standby"),
      LogCanary("history_is_compacted", master::LogRule::kHistoryIsCompacted, "dead standby"),
      LogCanary("all_witnesses_confirm", master::LogRule::kAllWitnessesConfirm, "spoilt tail"),
      LogCanary("no_commit_past_a_gap", master::LogRule::kNoCommitPastAGap, "spoilt tail"),
      LogCanary("sync_before_confirming", master::LogRule::kSyncBeforeConfirming, "spoilt tail"),
      LogCanary("pieces_stay_until_logged", master::LogRule::kPiecesStayUntilLogged, "spoilt tail"),
      LogCanary("successor_appends_tail", master::LogRule::kSuccessorAppendsTail, "spoilt tail"),
      LogCanary("only_witnesses_succeed", master::LogRule::kOnlyWitnessesSucceed, "spoilt tail"),
      LogCanary("damage_is_no_end", master::LogRule::kDamageIsNoEnd, "spoilt tail"),
      LogCanary("tear_is_an_end", master::LogRule::kTearIsAnEnd, "torn tails"),
      LogCanary("tear_shows_old_sector", master::LogRule::kTearShowsOldSector, "spoilt tail"),
      LogCanary("idle_log_needs_no_tail", master::LogRule::kIdleLogNeedsNoTail, "idle log"),
      LogCanary("idle_note_binds_when_sent", master::LogRule::kIdleNoteBindsWhenSent, "idle log"),
      LogCanary("old_tails_are_detected", master::LogRule::kOldTailsAreDetected, "spoilt tail"),
      LogCanary("first_piece_is_logged", master::LogRule::kFirstPieceIsLogged, "tail of an earlier list"),
  };
  return canaries;
}

ServiceOptions WithAllRules(ServiceOptions options) {
  options.service_rules = {};
  options.log_rules = {};
  options.client_rules = {};
  options.server_rules = {};
  return options;
}

CanaryCatch CatchCanary(const ServiceCanary& canary) {
  const auto runs = [](ServiceOptions options) {
    return [options](uint64_t seed) mutable {
      options.seed = seed;
      return SimulateService(options).failure;
    };
  };
  return SearchCanary(1, canary.within_seeds, runs(canary.options), runs(WithAllRules(canary.options)));
}

}  // namespace cairn::sim::service
