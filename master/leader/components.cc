#include "master/leader/components.h"

#include <functional>
#include <utility>

#include "master/leader/tuning.h"
#include "master/state/queries.h"
#include "master/state/snapshots/shown_reader.h"
#include "master/state/stored_settings.h"

namespace cairn::master {
namespace {

LeaseTable::Options LeaseOptionsOf(const CoreOptions& options) {
  // A holder below its quorum learns that only after the write timeout, and then still has to answer: it must
  // not lose its session for that. One that is gone is found sooner, because it does not renew.
  return {.max_read_leases_per_session = options.max_read_leases_per_session,
          .recall_timeout_ns = (options.session_lease_ms + options.write_timeout_ms) * kNanosPerMilli};
}

SessionRegistry::Options SessionOptionsOf(const CoreOptions& options) {
  // Clocks may differ by 1 %, and a wake-up may be late: 3 % of the lease covers both.
  const int64_t lease_ns = options.session_lease_ms * kNanosPerMilli;
  const bool margin = options.rules.Hold(ServiceRule::kLeaseMargin);
  return {.lease_ns = lease_ns, .rules = options.rules, .drift_ns = margin ? lease_ns * 3 / 100 : 0};
}

Reconfigurations::RepairHooks RepairHooksOf(RepairManager* repair) {
  return {.settled = std::bind_front(&RepairManager::settled, repair),
          .look = std::bind_front(&RepairManager::Look, repair),
          .count_transfer = std::bind_front(&RepairManager::CountTransfer, repair)};
}

Reconfigurations::AuditHooks AuditHooksOf(ReplicaAudit* audit) {
  return {.add_carrier = std::bind_front(&ReplicaAudit::AddCarrier, audit),
          .clear = std::bind_front(&ReplicaAudit::Clear, audit),
          .query = std::bind_front(&ReplicaAudit::Query, audit),
          .look_for_bytes = std::bind_front(&ReplicaAudit::LookForBytes, audit),
          .look_for_surplus = std::bind_front(&ReplicaAudit::LookForSurplus, audit)};
}

}  // namespace

// The references in a Deps struct all differ in type, so the compiler checks their order.
Components::Components(CoreOptions core_options, MetadataLog& metadata_log, const Clock& clock)
    : flags(std::move(core_options)),
      log(metadata_log),
      identity{.cluster_id = log.store().cluster().ToString(), .directory = {}},
      time(clock),
      silence(options.session_lease_ms * kNanosPerMilli),
      metrics(options.metrics, &clock),
      scheduler(timers),
      fair_queue(clock, std::bind_front(&VolumeLimits::TenantOf, &volume_limits)),
      pipeline(metadata_log, outbox, time, timers, PipelineHooks()),
      meta(pipeline.reader()),
      shown(meta),
      ids({}, {}),
      id_reserver({options, pipeline, ids}),
      space({options, log}),
      events({time, pipeline}),
      access({options, identity, time, pipeline}),
      identities({time, meta, events, access}),
      join_tokens({time, pipeline, events, identities}),
      servers({.silence_ns = options.server_silence_ms * kNanosPerMilli}),
      to_servers({outbox, servers}),
      capability_keys({options, time, pipeline, access, servers, to_servers}),
      commander({}, std::bind_front(&ServerSender::SendToServer, &to_servers)),
      sessions(SessionOptionsOf(options)),
      session_volumes({log, time, scheduler, pipeline, shown, sessions,
                       std::bind_front(&VolumeLimits::has_volumes, &volume_limits), options.rules}),
      leases(LeaseOptionsOf(options)),
      mint({meta, capability_keys, leases}),
      to_sessions(
          {time, outbox, pipeline, mint, sessions, servers, std::bind_front(&CreditTable::Attach, &credits)}),
      broker({options, time, metrics, scheduler, outbox, meta, ids, sessions, leases,
              [this](InodeId inode) {
                return forgotten.About(inode).has_value() || recoveries.Cutting(inode) ||
                       volume_gate.Holds(inode, LeaseMode::kRead) || power_cuts.InDoubt(inode);
              },
              std::bind_front(&Courtesy::OnRecall, &courtesy)}),
      volume_gate({time, scheduler, meta, sessions, leases, to_sessions, broker,
                   std::bind_front(&Recoveries::Inodes, &recoveries)}),
      contests(pipeline),
      file_locks({options, time, scheduler, shown, sessions, to_sessions, pipeline, contests}),
      courtesy(
          {options, time, timers, pipeline, events, servers, sessions, leases, broker, contests, file_locks}),
      tail({options, log, time, pipeline, meta, sessions}),
      lifecycle({options, time, scheduler, outbox, pipeline, meta, events, sessions, leases, file_locks, tail,
                 courtesy, timers}),
      gate(&pipeline, &servers, identity.cluster_id, options.rules),
      restore_report(&pipeline,
                     [this](InodeId inode, FileChange change) {
                       events.Add(Severity::kWarning, "restore.changed",
                                  PathOf(ShownReader(meta), inode) + ": " + ChangeDetail(change),
                                  {.inode = inode});
                     }),
      evidence(options.repair_queue_capacity),
      chooser({seeds, meta, servers}),
      forgotten({options, log, time, pipeline, meta, ids, servers, to_servers, sessions, leases, broker,
                 restore_report, chooser, reconfigurations, commander, adoption, form_adoption}),
      reconfigurations({options,
                        time,
                        timers,
                        scheduler,
                        pipeline,
                        meta,
                        ids,
                        events,
                        servers,
                        commander,
                        leases,
                        to_sessions,
                        broker,
                        history,
                        evidence,
                        chooser,
                        forgotten,
                        deletes,
                        RepairHooksOf(&repair),
                        AuditHooksOf(&audit)}),
      deletes({options, time, timers, scheduler, meta, ids, servers, commander, history, reconfigurations,
               broker}),
      recoveries({options, time, scheduler, pipeline, meta, ids, leases, broker, reconfigurations}),
      usage_keeper({time, timers, pipeline, space, events}),
      credits({time, meta, events, sessions, leases, broker, session_volumes, options.rules}),
      quota_deps{time, scheduler, pipeline, meta, sessions, leases, recoveries, credits},
      erasure({options, time, pipeline, meta, ids, servers, commander, copies}),
      reclaims({options, time, timers, scheduler, pipeline, shown, ids, broker, reconfigurations, deletes,
                recoveries}),
      released({options, time, scheduler, pipeline, meta, ids, servers, reconfigurations, deletes}),
      trash_keeper({time, pipeline, meta, events, reclaims}),
      power_loss({time, meta, servers, sessions, leases, broker, reconfigurations, deletes}),
      audit({options,
             log,
             time,
             timers,
             pipeline,
             meta,
             ids,
             events,
             servers,
             commander,
             sessions,
             restore_report,
             history,
             forgotten,
             reconfigurations,
             deletes,
             erasure,
             repair,
             form_adoption,
             std::bind_front(&FormSwitch::Running, &form_switch),
             std::bind_front(&DiskAdoption::OnCopyOutside, &disk_adoption),
             std::bind_front(&DiskAdoption::Congested, &disk_adoption),
             std::bind_front(&Readmissions::Offer, &readmissions)}),
      repair(
          {options, time, timers, meta, servers, commander, evidence, reconfigurations, deletes, recoveries,
           power_loss, audit, stripes},
          {options, time, meta, servers, evidence, forgotten, reconfigurations, audit, stripes, spare_room},
          {options, time, timers, scheduler, meta, ids, servers, commander, history, evidence, forgotten,
           reconfigurations, deletes, audit, stripes, spare_room},
          {time, meta, servers, leases, broker, chooser, reconfigurations, audit}),
      power_cuts({options.rules, time, pipeline, meta, servers, sessions, broker, power_loss, audit, repair}),
      replica_checker({options, time, timers, meta, ids, servers, commander, audit}),
      patrol({time, replica_checker}),
      comparer({options, time, meta, events, servers, commander, reconfigurations, audit, repair}),
      losses({servers, reconfigurations, repair}),
      adoption({options, time, scheduler, pipeline, meta, leases, broker, restore_report, chooser, forgotten,
                reconfigurations, [this](ChunkId chunk, ServerId server) { audit.Query(chunk, server); },
                [this](InodeId file) { audit.NoteGoneChunksOf(file); }}),
      form_adoption({options, time, scheduler, pipeline, meta, ids, events, servers, commander, leases,
                     broker, restore_report, chooser, forgotten, deletes,
                     std::bind_front(&FormSwitch::OnAdopted, &form_switch),
                     [this](InodeId file) { audit.NoteGoneChunksOf(file); }}),
      stripes({pipeline, servers, evidence, form_adoption, deletes, audit, spread}),
      form_switch({options, time, pipeline, sessions, history, forgotten, reconfigurations, deletes, audit}),
      cooler({options, time, seeds, meta, ids, servers, commander, forgotten, repair, form_switch, spread,
              spare_room}),
      warmer({options, time, seeds, scheduler, pipeline, ids, events, servers, commander, to_sessions, broker,
              stripes, form_switch, spare_room}),
      cold_keeper({options, time, timers, pipeline, meta, events, servers, form_adoption, repair, form_switch,
                   cooler, warmer, spread}),
      rebalancer({time, timers, pipeline, meta, events, servers, repair, readmissions}),
      health({time, meta, events, servers, repair, audit},
             {time, meta, servers, sessions, commander, leases, broker},
             {options, time, pipeline, servers, audit, repair}),
      policy_checker({time, timers, meta, servers, repair}),
      announcer({time, timers, servers, sessions, to_sessions}),
      server_keeper({log, time, pipeline, meta, ids, events, servers, repair, health, copies}),
      disk_adoption({options, time, pipeline, ids, events, servers, evidence, audit, repair, server_keeper}),
      membership({options,
                  identity,
                  time,
                  silence,
                  metrics,
                  outbox,
                  pipeline,
                  meta,
                  ids,
                  events,
                  servers,
                  to_servers,
                  capability_keys,
                  commander,
                  forgotten,
                  audit,
                  repair,
                  server_keeper,
                  disk_adoption,
                  rebalancer,
                  restore_witnesses,
                  power_cuts,
                  spare_room,
                  [this](ServerId server) {
                    reconfigurations.OnServerUp(server);
                    deletes.OnServerUp(server);
                  }}),
      server_access({outbox, meta, access, servers, membership}),
      server_messages(
          {options, time, outbox, servers, commander, forgotten, audit, membership, to_servers, stripes}),
      volume_limits({time, timers, scheduler, shown, sessions, leases, to_sessions, credits}),
      session_access({options, identity, time, outbox, pipeline, shown, access, sessions, leases, to_sessions,
                      broker, lifecycle}),
      forks({options, time, timers, scheduler, pipeline, ids, servers, commander, to_sessions, broker,
             history, reconfigurations, erasure, audit, repair, chooser, warmer}),
      delete_ahead({options, time, inbox, timers, scheduler, meta, reconfigurations, deletes, repair}),
      lease_returns(
          {options, time, timers, pipeline, meta, sessions, leases, broker, recoveries, size_changes}),
      requests{.base = {options, log, time, metrics, scheduler, sessions, session_access, to_sessions,
                        volume_gate, session_volumes, queue_rules},
               .waits = {options, time, scheduler, pipeline, meta, sessions, forgotten, reconfigurations,
                         recoveries, refusals, delete_ahead, power_cuts},
               .opener = {options, time, seeds, scheduler, meta, ids, servers, commander, repair, refusals,
                          forks, placer, early_purge},
               .read = {log, shown, servers, broker, forgotten, recoveries, refusals},
               .mutation = {time, scheduler, pipeline, meta, ids, space, sessions, broker, reconfigurations,
                            deletes, recoveries, refusals, size_changes, delete_ahead, quota_deps, servers},
               .lease_request = {time, scheduler, pipeline, shown, ids, space, leases, broker, forgotten,
                                 recoveries, repair, quota_deps},
               .quota = quota_deps,
               .lock = {shown, file_locks},
               .writer = {scheduler, pipeline, meta, space, leases, to_sessions, broker, size_changes,
                          lease_returns},
               .chunk_trouble = {options, time, seeds, metrics, scheduler, pipeline, meta, servers, history,
                                 evidence, chooser, reconfigurations, audit, repair, refusals},
               .comparer = comparer,
               .access = access,
               .snapshot = std::bind_front(&SnapshotService::MakeOperation, &snapshots),
               .feed = std::bind_front(&FeedService::MakeOperation, &feeds)},
      claims({time, pipeline, meta, ids, leases, broker, delete_ahead, forgotten, recoveries}),
      handshake({options, identity,  time,           scheduler, outbox,      pipeline,      meta,
                 ids,     servers,   sessions,       leases,    to_sessions, broker,        file_locks,
                 tail,    lifecycle, session_access, claims,    courtesy,    volume_limits, session_volumes,
                 timers}),
      session_messages(
          {options, time, metrics, scheduler, pipeline, meta, sessions, leases, to_sessions, lifecycle,
           session_access, lease_returns, requests, handshake, courtesy, volume_limits, activity},
          {options, time, scheduler, pipeline, sessions, broker, size_changes}),
      snapshots({.base = requests.base,
                 .common = {time, scheduler, pipeline, meta, space, events, sessions, volume_gate},
                 .remover = {time, timers, pipeline, meta, sessions, leases, broker, volume_gate},
                 .staging = {time, timers, scheduler, pipeline, meta, ids, events, sessions, volume_gate},
                 .take = {options,
                          ids,
                          leases,
                          broker,
                          forgotten,
                          recoveries,
                          {options, time, scheduler, meta, servers, commander},
                          power_cuts},
                 .clone = {ids, broker, forgotten, reconfigurations, quota_deps, requests.waits},
                 .sharing = {options, time, timers, servers, commander}}),
      feeds({time, timers, scheduler, pipeline, meta, events, sessions, leases, broker, requests.base}),
      metadata_admin({pipeline, meta, events, servers, gate, restore_report, backups, audit, copies}),
      rollback_admin({pipeline, meta, events, gate, power_cuts}),
      volume_admin({time, scheduler, pipeline, meta, ids, space, events, servers, sessions, broker,
                    volume_limits, [this] { capability_keys.TellServers(); }}),
      status_admin({options,        identity,       time,         metrics,  pipeline,   meta,
                    space,          servers,        sessions,     repair,   rebalancer, health,
                    server_keeper,  metadata_admin, volume_admin, comparer, leases,     cold_keeper,
                    rollback_admin, machines,       capacity}),
      security_admin({options, pipeline, meta, events, access, identities, join_tokens, servers, sessions,
                      capability_keys, time, machines, machine_removal, machine_enrolment}),
      session_admin({time, meta, events, sessions, leases, lifecycle}),
      lock_admin({time, scheduler, sessions, file_locks, events}),
      trash_admin({time, scheduler, pipeline, meta, events, sessions, broker, quota_deps}),
      server_admin({time, meta, events, servers, repair, server_keeper, membership}),
      topology_admin({time, events, servers, to_servers, server_keeper, spare_room}),
      chunk_admin({time, timers, pipeline, meta, events, servers, commander, gate, history, chooser,
                   reconfigurations, deletes, audit, repair, losses, form_adoption, warmer, cold_keeper}),
      loss_admin({options, time, meta, servers, commander, gate, audit, repair, losses, chunk_admin}),
      quota_admin({pipeline, meta, events, credits}),
      quarantine_admin(
          {options, time, meta, ids, events, servers, commander, forgotten, reconfigurations, audit, repair}),
      metadata_repairer(
          {time, scheduler, pipeline, ids, events, sessions, broker, reconfigurations, deletes}),
      effects({identity,         time,   scheduler,  pipeline, meta,       events,     servers,  sessions,
               leases,           broker, file_locks, history,  recoveries, erasure,    reclaims, released,
               reconfigurations, audit,  repair,     health,   credits,    cold_keeper}) {}

Components::~Components() = default;

void Components::Tune() {
  const int64_t grace_ms = options.repair_grace_ms;
  ApplySettings(flags, StoredSettings(meta), &options);
  // Chunks that wait out the longer grace would not be looked at before its end.
  if (options.repair_grace_ms < grace_ms && identity.incarnation != 0) repair.StartScan();
}

CommitPipeline::Hooks Components::PipelineHooks() {
  return {
      .applied = std::bind_front(&LogTail::Keep, &tail),
      .effects = std::bind_front(&EffectDispatcher::Dispatch, &effects),
      .before_commit = [this] { commander.Flush(); },
      .before_append =
          [this] {
            forgotten.NoteEpochs();
            copies.BeforeAppend();
          },
      .before_release =
          [this] {
            broker.FlushRecalls();
            tail.Attach(&outbox);
          },
      .wake = [this] { inbox.Wake(); },
  };
}

}  // namespace cairn::master
