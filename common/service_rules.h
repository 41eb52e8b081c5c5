// The rules of sessions, leases and the master's log by name, so that the simulator of the whole service can break
// exactly one and prove that it is needed (tests/sim/service/). As replication/rules.h is for single chunks.
//
// Production never names this type: options carry a `ServiceRules` whose default is "all rules hold".
// docs/design/leases.md says for each rule what happens without it.
//
// Thread-safety: values.
#pragma once

#include <cstdint>

namespace cairn {

enum class ServiceRule : uint8_t {
  kNone,
  // Client: how long leases may be used, and what a lease that ends takes along.
  kCountFromSending,       // a term is counted from sending the renewal, not from its answer (lease_term.h)
  kLeaseMargin,            // the client ends its term early, the master ends it late: clocks differ
  kBriefTermIsKept,        // a client that promised a brief term keeps to it, whatever its socket seems to be (lease_term.h)
  kRecallDropsCache,       // what was cached under a lease goes with it (lease_cache.cc)
  kReturnedStaysReturned,  // a lease that was given back does not come to life with a late reply (lease_cache.cc)
  kForgetfulMasterEndsReads,  // a master that forgot what it had answered ends what was cached (lease_cache.cc, session_messages.cc)
  kCoveredEndsWithCover,   // what is cached of a snapshot goes with the lease on its root (lease_cache.cc)
  kKeptPagesAreChecked,    // pages that outlived their lease are used only if the file is unchanged (lease_cache.cc)
  kReadAheadIsChecked,     // likewise what was read ahead under an earlier lease (prefetcher.cc)
  kMappedBeforeAnswer,     // mapped pages that a lock call left in the kernel are written back at a recall (deferred_pages.h)
  kOutdatedPagesAreLost,   // and after a lost lease they overwrite no later change (deferred_pages.h)
  // Master: to whom leases are given, and when.
  kRecallBeforeGrant,   // nobody gets what others hold before they gave it back (core_effects.cc)
  kKeptIsHeld,          // who goes on reading under a lease that it lowered is on record with it (session_messages.cc)
  kTermRunsOut,         // a holder that does not answer keeps its leases until its term is over (core_effects.cc)
  kEvictedIsNotRenewed, // a holder that did not answer a recall is not renewed any more (session_messages.cc)
  kGracePeriod,         // a new master gives nothing away while sessions may still hold leases (session_registry.cc)
  kLapseIsRemembered,   // a new master does not believe the claims of a session that had lapsed (courtesy.cc)
  kGoodbyeIsConfirmed,  // a goodbye is repeated to the next leader, which would else wait for the session (session.cc)
  kOpenedIsGreeted,     // a leader that hands over first answers the sessions that it has recorded (leader.cc)
  // Master: what may be said before it is on disk.
  kIdsReservedDurably,       // ids and epochs come from ranges reserved on disk before their first use (core.cc)
  kBudgetRecalls,            // a lease over the budget is recalled, not forgotten (lease_broker.cc)
  kVolumeUseIsRecorded,      // a new master knows in which volumes a missing session may hold leases (session_volumes.cc)
  kReadAwaitsWhatItSaw,      // a read passes a batch in flight only if it saw none of its changes (request_op.cc)
  kTailKept,                 // clients keep what is not on the master's disk yet (log_tail.cc)
  kTailWaitsForAll,          // the log's end is applied in its order, when all clients brought it (core.cc)
  kEraseAfterDurableDelete,  // bytes go when their delete is on disk and its grace time is over (erasure.cc)
  kLostStaysLost,            // what a lost session held is free when its end is on disk: it would come back otherwise (core_effects.cc)
  kForgottenIsAskedFor,      // after a loss of power a seal is shown when its members said what they have behind it (forgotten_writes.cc)
  kActivationDurable,        // a configuration is told to nobody before it is on disk (reconfigure_op.cc)
  kForkIsDurable,            // a forked chunk is not changed before the switch to it is on disk (chunk_forks.cc)
  kForksAreAdopted,          // a metadata restore takes up the forks that were made since the backup (fork_adoption.cc)
  kRestoresAreRemembered,    // but not those that a snapshot restore took back (fork_adoption.cc)
  // Master: what it must not forget of others.
  kFloorAboveAll,       // a disk that may have forgotten promises gets an epoch floor above all that were given (server_messages.cc)
  kHistoryIsWitnessed,  // chunkservers keep how far the metadata had come, which stops a master that is behind (history_gate.cc)
  kUnknownIsKept,       // a chunk that nobody knows is not erased while clients may bring its record back (replica_audit.cc)
  kOpenedIsRecovered,   // chunks are on record before their writer begins in them: when it is gone, its writes are looked for (recover_op.cc)
  kSizeFollowsBytes,    // what a vanished writer had appended counts towards the file's size (reconfigure_op.cc)
  // Master: files of several chunks.
  kDeleteAsksAllChunks, // a delete is committed when W members of each chunk have a tombstone (delete_procedure.cc)
  kDeleteAsksAllPages,  // also of a file that is too large to ask for at once (paged_delete.cc)
  kCutIsResumed,        // a new master drops the rest of what a delete or truncation cut off (recover_op.cc)
  kCutEndIsDurable,     // nobody writes where chunks were cut off before their removal is on disk (cut_slicer.cc)
  // Master: repair always finishes.
  kLastCopyIsEnough,    // one copy of a seal that is known to be the last is enough to repair the chunk (repair_manager.cc)
  kFullDisksRecover,    // recovery on full disks takes the lowest safe base, which needs no room (reconfigure_op.cc)
  kReadOnlyIsAmnesic,   // a replica on a read-only disk may have lost writes, so its answer is no vote (reconfigure_op.cc)
  kMovedSealIsAwaited,  // repair does not go below a seal that may have left a member with its disk (reconfigure_op.cc)
  kStaleIsNotReadmitted,  // a returning server's replica counts again only if it has the chunk's bytes (copy_verdict.cc)
  kDigestsNameVersion,  // a client takes digests only from a replica at the version that it would read (range_digester.cc)
  // Writers.
  kWriterKeepsToItsEpochs,  // a writer whose lease was revoked cannot use a later writer's epoch (layout_cache.cc, read_op.cc)
  kStalledRelayIsReplaced,  // payloads go another way when their relay makes no progress (relay_sender.cc)
  kFailedLaneIsReplaced,    // the ordered connection takes over from a lane that stalls or breaks (lanes.cc)
  kRecordIsSoughtFirst,     // a record with an unknown outcome is sent again only if the file lacks it (record_appender.cc)
  kTrimmedIsUndecided,      // nor is it sent again if its place was trimmed meanwhile (record_appender.cc)
  kTransactionRecalls,      // a transaction recalls the leases on what it compares or changes (transaction_op.cc)
  kCreditIsCounted,         // quota credit that one writer holds is not granted to another (credit_table.cc)
  kRollBackIsTold,          // a sync fails if a power cut took earlier writes from every replica (loss_detector.cc)
  // File locks.
  kLocksAreReclaimed,     // a new master enters the locks that sessions bring back (file_locks.cc)
  kContestedLockIsLost,   // but not those that others asked for while their session had lapsed (file_locks.cc)
  kLostLockIsTold,        // a returning client hears which locks are gone (file_locks.cc)
  kLockWaiterIsTold,      // a waiter hears when the lock is granted (file_locks.cc)
  kHolderIsAsked,         // a lock is refused only after its holder has said that it is not closing (file_locks.cc)
  // The change feed.
  kFeedIsDurable,  // a watcher sees no change that a power cut could take back (feed_op.cc)
  kFeedGapIsTold,  // a cursor is refused if changes after it are gone (watch_ops.cc)
  // Moves between directories.
  kMoveRecallsBoth,   // a rename recalls the leases on its target directory too (mutation_op.cc)
  kMoveFitsQuota,     // a tree enters a quota only if it fits (mutation_op.cc)
  kTotalsAreCurrent,  // totals include the changes that have yet to be passed up the tree (usage_op.cc)
  // Power cuts.
  kRenameSyncsSource,   // a file is on disk before it replaces another (rename_sync.cc)
  kLostEndIsCut,        // writers say what they appended, so that a rollback can cut it off (commit_tracker.cc)
  kPreallocationStays,  // and what ftruncate added, which stays (commit_tracker.cc)
  kPowerCutIsRecorded,  // so that files whose writer died with the servers are listed too (power_cut_watch.cc)
  kRollbackIsAwaited,   // nobody is shown a size that a rollback is about to change (power_cut_watch.cc)
  // Write-behind of names.
  kQueueKeepsOrder,    // a queued change is applied only after the one before it (queue_rules.cc)
  kQueueNeedsLease,    // and only while its directories are still leased (queue_rules.cc)
  kAccessDrainsQueue,  // any request in such a directory recalls its lease first (queue_rules.cc)
  kRecallAwaitsQueue,  // which is returned only when the changes in it are done (directory_leases.cc)
  kQueueAwaitsCloses,  // a new file is done when its bytes have their quorum (change_sender.cc)
  // Times.
  kWritesUseMasterClock,  // a write is not older than what the master stamped before it (master_clock.cc)
  kTimesCoverChunks,      // a recovery keeps the committed mtime of a closed file (commit_tracker.cc)
  // Cold data.
  kStripeIsVerified,     // a stripe is decoded and compared before it replaces replicas (cooler.cc)
  kWritersBeatCooling,   // a stripe is discarded if its chunk was written meanwhile (cooler.cc)
  kFragmentsAreApart,    // each fragment has a failure domain of its own (cooler.cc)
  kSwitchIsDurable,      // the former form stays until the switch is on disk (form_switch.cc)
  kNewFormIsWhole,       // and until every holder of the new form has confirmed it (replica_audit.cc)
  kWarmingNeedsQuorum,   // replicas replace a stripe when W of them exist (warmer.cc)
  kFragmentsConfirmDelete,  // a majority of the fragments has a tombstone before a delete (delete_procedure.cc)
  kFormsAreAdopted,      // a metadata restore takes up the conversions since the backup (form_adoption.cc)
  // Copies of the metadata.
  kCopiesAreDurable,     // a copy gets only changes that are on the master's disk (copy_keeper.cc)
  kCopiesCatchUp,        // a copy is continued only if the journal has all changes since (copy_keeper.cc)
  kErasureAwaitsCopies,  // a deleted chunk stays until the copies have the delete (erasure.cc)
};

struct ServiceRules {
  ServiceRule broken = ServiceRule::kNone;
  constexpr bool Hold(ServiceRule rule) const { return broken != rule; }
};

}  // namespace cairn
