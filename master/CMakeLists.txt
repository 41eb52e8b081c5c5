# Targets of this folder.
add_subdirectory(store)
add_subdirectory(state)
add_subdirectory(replication)

# Leases, sessions, placement, repair plans: no gRPC, no RocksDB, no threads.
cairn_library(cairn_master_cores
  SOURCES
    runtime/conversions.cc
    placement/copysets.cc placement/no_place.cc placement/placement.cc placement/placement_index.cc servers/chunk_placer.cc
    servers/commander.cc servers/disk_roster.cc servers/latency_watch.cc servers/policy_fit.cc
    servers/server_registry.cc servers/spread.cc servers/usable_space.cc servers/copy_fit.cc servers/spare_room.cc
    sessions/lease_table.cc sessions/session_registry.cc
    chunks/chunk_history.cc
    repair/chunk_policy.cc repair/repair_planner.cc repair/spare_planner.cc repair/stripe_planner.cc servers/cold_placement.cc
    repair/copy_verdict.cc repair/move_governor.cc servers/class_pressure.cc
    rebalance/rebalance_planner.cc rebalance/rebalance_scope.cc
    health/policy_census.cc health/master_findings.cc
  DEPS cairn_common cairn_proto cairn_master_state)
target_link_libraries(cairn_master_cores PRIVATE fmt::fmt)

# The leader and its components, from the lowest folder up. They talk through channels (runtime/channels.h) and a MetadataLog.
cairn_library(cairn_master_core
  SOURCES
    runtime/request_metrics.cc runtime/scheduler.cc runtime/silence_clock.cc
    log/commit_pipeline.cc log/event_log.cc log/id_reserver.cc log/local_log.cc log/log_syncer.cc
    log/outbox.cc log/space_guard.cc
    access/access_records.cc access/access_state.cc access/cluster_key.cc access/grants.cc access/identities.cc
    access/join_tokens.cc access/public_volumes.cc access/rights.cc access/s3_keys.cc access/seal.cc access/token_addresses.cc admin/admin_security.cc
    servers/hung_servers.cc servers/server_sender.cc
    sessions/file_locks.cc sessions/holder_questions.cc sessions/lease_broker.cc sessions/log_tail.cc
    sessions/courtesy.cc sessions/lock_contests.cc sessions/session_lifecycle.cc sessions/session_sender.cc
    sessions/session_teardown.cc
    recovery/history_gate.cc recovery/lineage.cc recovery/restore_report.cc recovery/unknown_replicas.cc
    chunks/delete_procedure.cc chunks/forgotten_writes.cc chunks/next_members.cc chunks/reconfigurations.cc
    chunks/reconfigure_op.cc chunks/recover_op.cc chunks/cut_slicer.cc chunks/paged_delete.cc
    quota/credit_table.cc quota/quota_check.cc quota/usage_keeper.cc quota/writer_wait.cc
    gc/erasure.cc gc/reclaim_op.cc gc/released_chunks.cc gc/trash_keeper.cc
    repair/chunk_loss.cc repair/copy_peers.cc repair/power_loss.cc repair/repair_manager.cc
    repair/repair_scanner.cc repair/repair_stats.cc repair/repair_steps.cc repair/repair_writers.cc
    repair/chunk_assessor.cc repair/last_copy_search.cc repair/repair_backlog.cc
    repair/replica_audit.cc repair/replica_check.cc repair/replica_patrol.cc
    repair/content_comparer.cc requests/compare_op.cc
    chunks/form_adoption.cc repair/stripes.cc cold/cold_keeper.cc cold/cooler.cc cold/form_switch.cc cold/warmer.cc
    cold/conversion_room.cc recovery/restore_witnesses.cc repair/copy_speed.cc
    rebalance/move_finder.cc rebalance/rebalance_preview.cc rebalance/rebalancer.cc health/health_mark.cc
    health/findings.cc health/health_watch.cc health/policy_change.cc health/policy_check.cc health/policy_preview.cc
    control/disk_adoption.cc control/server_announcer.cc control/server_keeper.cc control/server_membership.cc
    control/server_messages.cc
    requests/chunk_forks.cc requests/object_op.cc requests/transaction_op.cc requests/transaction_request.cc
    requests/chunk_opener.cc requests/chunk_trouble_op.cc requests/delete_ahead.cc requests/inode_waits.cc requests/large_commits.cc
    requests/claim_screen.cc
    requests/lease_claims.cc requests/lease_request_op.cc requests/lease_returns.cc requests/lock_op.cc
    requests/mutation_op.cc requests/queue_rules.cc requests/read_op.cc requests/refusal_log.cc requests/request_factory.cc
    control/server_access.cc sessions/inode_access.cc requests/reply_filter.cc requests/request_needs.cc
    requests/session_access.cc requests/read_only_rules.cc requests/snapshot_needs.cc sessions/snapshot_recalls.cc
    requests/request_op.cc requests/session_handshake.cc requests/session_messages.cc requests/writer_op.cc
    requests/credit_op.cc requests/usage_op.cc admin/admin_quotas.cc
    admin/admin_browse.cc admin/admin_chunk.cc admin/admin_locks.cc admin/admin_losses.cc
    admin/admin_metadata.cc admin/admin_quarantine.cc admin/admin_server.cc admin/admin_session.cc
    admin/admin_activity.cc admin/admin_settings.cc leader/tuning.cc sessions/activity_meter.cc
    admin/admin_status.cc admin/consumer_status.cc admin/admin_topology.cc admin/impact.cc admin/repair_metadata_op.cc admin/admin_trash.cc admin/status_redaction.cc
    runtime/fair_queue.cc requests/volume_limits.cc admin/admin_volumes.cc
    leader/components.cc leader/effect_dispatcher.cc leader/leader.cc
  DEPS cairn_settings cairn_metrics cairn_master_cores cairn_locks cairn_replication cairn_daemon cairn_meta_txn cairn_master_state
       cairn_admin_token cairn_identity OpenSSL::Crypto)
target_sources(cairn_master_core PRIVATE repair/range_comparison.cc repair/range_reader.cc sessions/session_volumes.cc)
target_sources(cairn_master_core PRIVATE
  sessions/volume_gate.cc requests/request_subject.cc snapshots/catalog_ops.cc snapshots/data_sync.cc snapshots/schedule_runner.cc
  snapshots/snapshot_op.cc snapshots/snapshot_remover.cc snapshots/clone_op.cc snapshots/snapshot_service.cc snapshots/snapshot_taker.cc
  snapshots/snapshot_commits.cc snapshots/take_op.cc snapshots/staging_driver.cc snapshots/staging_ops.cc)
target_sources(cairn_master_core PRIVATE snapshots/mirror_op.cc snapshots/snapshot_status.cc
  snapshots/differences_op.cc snapshots/space_meter.cc rebalance/move_group.cc chunks/fork_adoption.cc)
target_sources(cairn_master_core PRIVATE servers/capability_keys.cc sessions/capability_mint.cc
  chunks/altered_chunks.cc health/peer_findings.cc health/silent_writers.cc)
target_sources(cairn_master_core PRIVATE
  feed/feed_cursor.cc feed/feed_op.cc feed/feed_service.cc feed/feed_view.cc feed/manage_feed_op.cc feed/watch_ops.cc)
target_sources(cairn_master_core PRIVATE repair/power_cut_watch.cc requests/rollbacks_op.cc admin/admin_rollbacks.cc)
target_sources(cairn_master_core PRIVATE health/token_findings.cc health/capacity_history.cc)
target_sources(cairn_master_core PRIVATE gc/early_purge.cc rebalance/readmissions.cc)
target_sources(cairn_master_core PRIVATE admin/impact_count.cc rebalance/balance_loop.cc rebalance/goal_survey.cc)
target_sources(cairn_master_core PRIVATE machines/machine_enrolment.cc machines/machine_registry.cc machines/machine_removal.cc
  machines/machine_requests.cc machines/machine_status.cc machines/master_machines.cc machines/restart_orders.cc)
target_sources(cairn_master_core PRIVATE copies/change_journal.cc copies/copy_keeper.cc copies/copy_plan.cc copies/copy_restore.cc
  copies/copy_sender.cc copies/copy_status.cc copies/piece_format.cc copies/piece_reader.cc)
target_link_libraries(cairn_master_core PRIVATE PkgConfig::libzstd)
target_link_libraries(cairn_master_core PUBLIC cairn_range_digest cairn_request_traits cairn_security)

add_subdirectory(console)
add_subdirectory(etcd)
add_subdirectory(seed)
add_subdirectory(tails)

# With sockets around it.
cairn_library(cairn_master_serving
  SOURCES service/connections.cc service/elected_leadership.cc service/frame_service.cc service/log_metrics.cc
          service/serving_term.cc service/socket_thread.cc service/sole_leadership.cc
  DEPS cairn_admin_token cairn_etcd cairn_master_replication cairn_master_seed
       cairn_console cairn_metrics_endpoint cairn_master_core cairn_meta_store cairn_grpc cairn_grpc_channel cairn_net cairn_proto_text)

# Start-up, joining and administration over gRPC.
cairn_library(cairn_master
  SOURCES
    service/admin_service.cc service/master_server.cc service/metadata_checks.cc service/service_port.cc service/utf8_responses.cc
    service/status_metrics.cc service/group_metrics.cc service/address_prober.cc recovery/backup_folder.cc recovery/backup_schedule.cc
    service/admin_gate.cc service/admin_needs.cc service/https_certificate.cc service/login_codes.cc
    service/admin_router.cc service/admin_tokens.cc service/group_view.cc
    service/leader_forwarder.cc service/master_service.cc service/open_calls.cc service/peer_channel.cc
    service/authority.cc service/handshake_pool.cc service/host_watch.cc service/join_service.cc service/local_issuer.cc
    service/reception.cc service/seed_download.cc service/successor.cc service/machine_calls.cc service/store_survey.cc
  DEPS cairn_discovery cairn_master_serving)
cairn_cold_code(cairn_master)
target_link_libraries(cairn_master_serving INTERFACE cairn_master)  # they differ only in optimization

cairn_daemon(cairn-master SOURCES main.cc service/bounded_inflate.cc DEPS cairn_master cairn_admin_token cairn_command_pages)
target_link_libraries(cairn-master PRIVATE cairn_version)
cairn_cold_code(cairn-master)
target_link_options(cairn-master PRIVATE LINKER:--export-dynamic-symbol=inflate)
