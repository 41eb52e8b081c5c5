# Targets of this folder.
add_subdirectory(store)
add_subdirectory(state)

# Leases, sessions, placement, repair plans: no gRPC, no RocksDB, no threads.
cairn_library(cairn_master_cores
  SOURCES
    cluster/chunk_history.cc cluster/commander.cc cluster/copysets.cc cluster/disk_roster.cc cluster/latency_watch.cc cluster/placement.cc cluster/rebalance_planner.cc cluster/rebalance_scope.cc cluster/repair_planner.cc
    cluster/server_registry.cc leases/lease_table.cc leases/session_registry.cc
    health/chunk_policy.cc health/policy_census.cc health/policy_fit.cc health/usable_space.cc
  DEPS cairn_common cairn_proto cairn_master_state)

# The core thread with its operations and managers; talks through channels (core/channels.h) and a MetaStore.
cairn_library(cairn_master_core
  SOURCES
    cluster/erasure.cc cluster/event_log.cc cluster/forgotten_writes.cc cluster/impact.cc cluster/power_loss.cc cluster/rebalancer.cc cluster/repair_manager.cc cluster/repair_steps.cc cluster/repair_writers.cc cluster/replica_audit.cc cluster/replica_patrol.cc cluster/server_keeper.cc cluster/trash_keeper.cc
    core/admin_browse.cc core/admin_chunk.cc core/admin_replicas.cc core/admin_server.cc core/admin_status.cc core/admin_topology.cc core/chunk_trouble_op.cc core/core.cc core/core_effects.cc
    core/delete_ahead.cc core/delete_procedure.cc core/file_locks.cc core/hmac.cc core/lease_request_op.cc core/lock_op.cc core/log_tail.cc core/mutation_op.cc core/next_members.cc core/read_op.cc core/reclaim_op.cc
    core/reconfigure_op.cc core/recover_op.cc core/repair_metadata_op.cc core/request_metrics.cc core/request_op.cc core/server_messages.cc core/session_messages.cc
    core/writer_op.cc
    core/admin_session.cc health/findings.cc health/health_watch.cc health/policy_check.cc health/policy_preview.cc
  DEPS cairn_metrics cairn_master_cores cairn_locks cairn_replication cairn_daemon cairn_meta_txn cairn_master_state
       OpenSSL::Crypto)

add_subdirectory(repair)
add_subdirectory(console)

# With gRPC around it.
cairn_library(cairn_master
  SOURCES
    restore.cc service/admin_service.cc service/connections.cc service/frame_service.cc service/master_server.cc service/metadata_checks.cc service/service_port.cc
    service/status_metrics.cc service/address_prober.cc
  DEPS cairn_console cairn_metrics_endpoint cairn_master_core cairn_meta_store cairn_grpc cairn_net)

add_subdirectory(recovery)

cairn_daemon(cairn-master SOURCES main.cc DEPS cairn_master cairn_admin_token cairn_command_pages)
target_compile_definitions(cairn-master PRIVATE CAIRN_VERSION="${PROJECT_VERSION}")
