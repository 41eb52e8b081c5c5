// All volatile state of one term, and the one place where its components are wired together.
//
// Each component names what it uses in a Deps struct and receives only that. Members are listed by folder,
// from the bottom up: a folder includes only those before it, and calls upward through hooks set here. A
// constructor may store a reference to a later member, but must not use it.
//
// Thread-safety: as each component; in general, core thread only.
#pragma once

#include "master/access/access_state.h"
#include "master/access/identities.h"
#include "master/access/join_tokens.h"
#include "master/admin/admin_activity.h"
#include "master/admin/admin_chunk.h"
#include "master/admin/admin_locks.h"
#include "master/admin/admin_losses.h"
#include "master/admin/admin_metadata.h"
#include "master/admin/admin_quarantine.h"
#include "master/admin/admin_quotas.h"
#include "master/admin/admin_rollbacks.h"
#include "master/admin/admin_security.h"
#include "master/admin/admin_server.h"
#include "master/admin/admin_session.h"
#include "master/admin/admin_settings.h"
#include "master/admin/admin_status.h"
#include "master/admin/admin_topology.h"
#include "master/admin/admin_trash.h"
#include "master/admin/admin_volumes.h"
#include "master/admin/repair_metadata_op.h"
#include "master/chunks/chunk_evidence.h"
#include "master/chunks/chunk_history.h"
#include "master/chunks/delete_procedure.h"
#include "master/chunks/forgotten_writes.h"
#include "master/chunks/fork_adoption.h"
#include "master/chunks/form_adoption.h"
#include "master/chunks/next_members.h"
#include "master/chunks/reconfigurations.h"
#include "master/chunks/recover_op.h"
#include "master/cold/cold_keeper.h"
#include "master/cold/cooler.h"
#include "master/cold/warmer.h"
#include "master/control/disk_adoption.h"
#include "master/control/server_access.h"
#include "master/control/server_announcer.h"
#include "master/control/server_keeper.h"
#include "master/control/server_membership.h"
#include "master/control/server_messages.h"
#include "master/copies/copy_keeper.h"
#include "master/feed/feed_service.h"
#include "master/gc/early_purge.h"
#include "master/gc/erasure.h"
#include "master/gc/reclaim_op.h"
#include "master/gc/released_chunks.h"
#include "master/gc/trash_keeper.h"
#include "master/health/capacity_history.h"
#include "master/health/health_watch.h"
#include "master/health/policy_check.h"
#include "master/leader/effect_dispatcher.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/log/id_allocator.h"
#include "master/log/id_reserver.h"
#include "master/log/metadata_log.h"
#include "master/log/outbox.h"
#include "master/log/space_guard.h"
#include "master/machines/machine_requests.h"
#include "master/quota/credit_table.h"
#include "master/quota/usage_keeper.h"
#include "master/quota/writer_wait.h"
#include "master/rebalance/readmissions.h"
#include "master/rebalance/rebalancer.h"
#include "master/recovery/backup_schedule.h"
#include "master/recovery/history_gate.h"
#include "master/recovery/restore_report.h"
#include "master/recovery/restore_witnesses.h"
#include "master/repair/chunk_loss.h"
#include "master/repair/content_comparer.h"
#include "master/repair/power_cut_watch.h"
#include "master/repair/power_loss.h"
#include "master/repair/repair_manager.h"
#include "master/repair/replica_audit.h"
#include "master/repair/replica_check.h"
#include "master/repair/replica_patrol.h"
#include "master/repair/stripes.h"
#include "master/requests/chunk_forks.h"
#include "master/requests/delete_ahead.h"
#include "master/requests/lease_claims.h"
#include "master/requests/lease_returns.h"
#include "master/requests/refusal_log.h"
#include "master/requests/request_factory.h"
#include "master/requests/session_access.h"
#include "master/requests/session_handshake.h"
#include "master/requests/session_messages.h"
#include "master/requests/size_changes.h"
#include "master/requests/volume_limits.h"
#include "master/runtime/event_queue.h"
#include "master/runtime/fair_queue.h"
#include "master/runtime/options.h"
#include "master/runtime/request_metrics.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/runtime/silence_clock.h"
#include "master/runtime/term.h"
#include "master/runtime/timers.h"
#include "master/servers/capability_keys.h"
#include "master/servers/chunk_placer.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/servers/server_sender.h"
#include "master/servers/spare_room.h"
#include "master/servers/spread.h"
#include "master/sessions/activity_meter.h"
#include "master/sessions/capability_mint.h"
#include "master/sessions/courtesy.h"
#include "master/sessions/file_locks.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/lock_contests.h"
#include "master/sessions/log_tail.h"
#include "master/sessions/session_lifecycle.h"
#include "master/sessions/session_registry.h"
#include "master/sessions/session_sender.h"
#include "master/sessions/session_volumes.h"
#include "master/sessions/volume_gate.h"
#include "master/snapshots/snapshot_service.h"
#include "master/state/chunks/replica_sets.h"
#include "master/state/snapshots/shown_reader.h"
#include "master/store/meta_store.h"

namespace cairn::master {

struct Components {
  Components(CoreOptions core_options, MetadataLog& metadata_log, const Clock& clock);
  ~Components();
  Components(const Components&) = delete;
  Components& operator=(const Components&) = delete;

  // Reads the cluster's settings again.
  void Tune();

  const CoreOptions flags;
  CoreOptions options{flags};  // with the settings
  const MetadataLog& log;

  // runtime/
  TermIdentity identity;
  RoundClock time;
  SeedSequence seeds;
  SilenceClock silence;
  EventQueue inbox;
  RequestMetrics metrics;
  RoundBudget budget{[this] { return pipeline.keys_touched(); }};
  Timers timers{budget};
  Scheduler scheduler;
  FairQueue fair_queue;

  // log/
  Outbox outbox;
  CommitPipeline pipeline;
  const MetaReader& meta;
  const ShownReader shown;  // for components that take inode numbers from readers
  IdAllocator ids;
  IdReserver id_reserver;
  SpaceGuard space;
  EventLog events;

  // access/
  AccessState access;
  Identities identities;
  JoinTokens join_tokens;

  // servers/
  ServerRegistry servers;
  ChunkPlacer placer{servers};
  const Spread spread{servers};
  SpareRoom spare_room{time, meta, servers};
  ServerSender to_servers;
  CapabilityKeys capability_keys;
  Commander commander;

  // sessions/
  SessionRegistry sessions;
  SessionVolumes session_volumes;
  LeaseTable leases;
  CapabilityMint mint;
  SessionSender to_sessions;
  LeaseBroker broker;
  VolumeGate volume_gate;
  LockContests contests;
  FileLocks file_locks;
  Courtesy courtesy;
  LogTail tail;
  SessionLifecycle lifecycle;
  ActivityMeter activity;

  // recovery/
  HistoryGate gate;
  RestoreReport restore_report;
  BackupState backups;
  RestoreWitnesses restore_witnesses{pipeline, events};

  // copies/
  CopyKeeper copies{{options, identity, time, timers, log.store(), pipeline, access, servers, commander},
                    restore_report};

  // chunks/
  ChunkHistory history;
  ChunkEvidence evidence;
  MemberChooser chooser;
  ForgottenWrites forgotten;
  Reconfigurations reconfigurations;
  Deletes deletes;
  Recoveries recoveries;

  // quota/
  UsageKeeper usage_keeper;
  CreditTable credits;
  const QuotaDeps quota_deps;

  // gc/
  Erasure erasure;
  Reclaims reclaims;
  ReleasedChunkSweeper released;
  TrashKeeper trash_keeper;
  EarlyPurge early_purge{{time, pipeline, meta, events, servers, reclaims, erasure}};

  // repair/
  PowerLossRecovery power_loss;
  ReplicaAudit audit;
  RepairManager repair;
  PowerCutWatch power_cuts;
  ReplicaChecker replica_checker;
  ReplicaPatrol patrol;
  ContentComparer comparer;
  LossFinder losses;
  ForkAdoption adoption;
  FormAdoption form_adoption;
  const Stripes stripes;

  // cold/
  FormSwitch form_switch;
  Cooler cooler;
  Warmer warmer;
  ColdKeeper cold_keeper;

  // rebalance/
  Readmissions readmissions{{options, time, timers, meta, servers, repair, audit}};
  Rebalancer rebalancer;
  Slices chunk_count{time.clock(), timers, [this] {
                       bool more = false;
                       pipeline.Write([&](MetaTxn* txn) { more = CountOlderChunks(txn); });
                       return more;
                     }};

  // health/
  HealthWatch health;
  CapacityHistory capacity{time, pipeline};
  PolicyChecker policy_checker;

  // control/
  ServerAnnouncer announcer;
  ServerKeeper server_keeper;
  DiskAdoption disk_adoption;
  ServerMembership membership;
  ServerAccess server_access;
  ServerMessages server_messages;

  // requests/
  RefusalLog refusals;
  SizeChanges size_changes;
  VolumeLimits volume_limits;
  SessionAccess session_access;
  ChunkForks forks;
  DeleteAhead delete_ahead;
  LeaseReturns lease_returns;
  QueueRules queue_rules{{options, scheduler, meta, space, servers, sessions, leases, broker, delete_ahead}};
  RequestFactory requests;
  LeaseClaims claims;
  SessionHandshake handshake;
  SessionMessages session_messages;

  // snapshots/
  SnapshotService snapshots;

  // feed/
  FeedService feeds;

  // machines/
  MachineRegistry machines{time, pipeline};
  MachineRemoval machine_removal{{meta, events, identities, join_tokens, servers, machines}};
  MachineEnrolment machine_enrolment{{meta, events, join_tokens, machines, machine_removal}};
  MachineRequests machine_requests{
      {time, meta, events, servers, machines, machine_removal, machine_enrolment}};

  // admin/
  MetadataAdmin metadata_admin;
  RollbackAdmin rollback_admin;
  VolumeAdmin volume_admin;
  StatusAdmin status_admin;
  SecurityAdmin security_admin;
  SessionAdmin session_admin;
  LockAdmin lock_admin;
  TrashAdmin trash_admin;
  ServerAdmin server_admin;
  TopologyAdmin topology_admin;
  ChunkAdmin chunk_admin;
  LossAdmin loss_admin;
  QuotaAdmin quota_admin;
  QuarantineAdmin quarantine_admin;
  MetadataRepairer metadata_repairer;
  ActivityAdmin activity_admin{{shown, servers, activity}};
  SettingsAdmin settings_admin{{time, pipeline, events, servers, commander, [this] { Tune(); }}};

  // leader/
  EffectDispatcher effects;

 private:
  CommitPipeline::Hooks PipelineHooks();
};

}  // namespace cairn::master
