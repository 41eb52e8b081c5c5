# What commands share: context, formats, finding the cluster.
cairn_library(cairn_cli_local
  SOURCES core/config.cc core/context.cc core/format.cc core/json_file.cc core/parse.cc core/policy_text.cc
          local/cluster.cc local/down.cc core/layout.cc local/mount_exit.cc local/mount_restart.cc local/mount_status.cc core/process.cc core/signals.cc local/status.cc local/up.cc
          etcd/certificates.cc etcd/members.cc local/etcd_members.cc local/gateway.cc local/masters.cc core/waiting.cc
          admin/admin_client.cc admin/status_text.cc admin/cold_text.cc admin/security_text.cc admin/status_check.cc admin/group_text.cc admin/master_router.cc core/mount_query.cc
  DEPS cairn_admin_token cairn_client_base cairn_daemon cairn_discovery cairn_identity cairn_mountpoint cairn_grpc cairn_grpc_channel cairn_json_names cairn_proto_text cairn_net cairn_config fmt::fmt)
cairn_cold_code(cairn_cli_local)

# `cairn machine`, and recovery.
cairn_library(cairn_cli_machine
  SOURCES machine/address.cc machine/address_relay.cc
          machine/changes.cc machine/checks.cc machine/cluster_link.cc machine/config_edits.cc machine/credentials.cc machine/disks.cc
          machine/master_plan.cc machine/master_role.cc machine/mounts.cc machine/network.cc machine/services.cc machine/set_up.cc
          machine/sync.cc core/system.cc machine/commands.cc machine/registry_commands.cc
          machine/extras.cc machine/restart_command.cc machine/restart_parts.cc machine/restart_plan.cc
          machine/former_machines.cc machine/hanging_mounts.cc machine/recover.cc machine/recovery_facts.cc machine/recovery_steps.cc
          local/recover.cc recovery/recovery_plan.cc recovery/recovery_report.cc recovery/source_finder.cc
  DEPS cairn_cli_local cairn_version OpenSSL::Crypto nlohmann_json::nlohmann_json)
cairn_cold_code(cairn_cli_machine)

# Command families (each parses its own options). The client and OpenSSL do the work on file data.
cairn_library(cairn_cli
  SOURCES copy/batch.cc copy/cluster_tree.cc copy/commands.cc copy/content.cc copy/copier.cc copy/destination.cc
          copy/differences.cc rsync/backups.cc rsync/rsync_flags.cc rsync/work_estimate.cc
          copy/exclude.cc copy/file_copier.cc copy/interruption.cc copy/local_tree.cc copy/metadata.cc copy/move.cc
          copy/move_by_copy.cc copy/operands.cc copy/progress.cc copy/replica_commands.cc copy/reporter.cc
          copy/staged_file.cc copy/streams.cc copy/throttle.cc copy/tree_walk.cc copy/unsynced_files.cc copy/verify.cc core/find_expression.cc
          rsync/entry_updater.cc rsync/mode_rules.cc rsync/path_filter.cc rsync/path_list.cc rsync/rsync_command.cc
          rsync/rsync_operands.cc rsync/source_remover.cc rsync/sources.cc rsync/tree_pruner.cc rsync/tree_updater.cc
          files/attributes.cc files/change.cc files/find.cc files/glob.cc files/job_control.cc
          files/location.cc files/location_text.cc files/ls.cc files/mkdir.cc files/operands.cc
          files/overlapped_calls.cc files/remove.cc files/space.cc files/walk.cc mirror/mirror_pass.cc mirror/mirror_verify.cc
          mirror/tree_comparison.cc records/line_batches.cc records/queue_commands.cc records/record_commands.cc snapshots/stream_file.cc
          snapshots/tree_cloner.cc transactions/script.cc transactions/transaction_commands.cc
          admin/chunk_commands.cc admin/console_command.cc admin/disk_commands.cc admin/pace_options.cc admin/event_commands.cc
          admin/evict_command.cc admin/fsck_command.cc admin/group_commands.cc admin/insight_commands.cc
          admin/join_commands.cc admin/last_removal.cc admin/lock_commands.cc admin/loss_commands.cc
          admin/master_commands.cc admin/measured_failures.cc admin/metadata_commands.cc admin/policy_commands.cc
          admin/policy_plan.cc admin/policy_preview.cc admin/quarantine_commands.cc admin/quarantine_export.cc
          admin/quota_commands.cc admin/activity_text.cc admin/config_commands.cc admin/inspection.cc
          bench/bench_command.cc bench/scratch.cc bench/workloads.cc core/moment.cc feed/change_text.cc feed/search_command.cc local/mount_profile.cc
          admin/rebalance_commands.cc admin/security_commands.cc admin/server_commands.cc admin/target.cc
          admin/rolled_back_files.cc admin/trash_commands.cc admin/verify_masters.cc admin/volume_commands.cc core/app.cc core/command_names.cc
          core/command_groups.cc core/empty_selectors.cc feed/change_search.cc
          alarm/alarm_command.cc alarm/alarm_policy.cc
          doctor/disk_checks.cc doctor/doctor_command.cc doctor/machine_checks.cc doctor/single_failures.cc doctor/unit_checks.cc
          feed/feed_commands.cc feed/watch_command.cc local/commands.cc mirror/mirror_commands.cc mirror/mirror_loop.cc
          mirror/mirror_pair.cc snapshots/clone_command.cc snapshots/diff_command.cc snapshots/list_command.cc
          snapshots/receive_target.cc snapshots/restore_command.cc snapshots/schedule_command.cc
          snapshots/snapshot_commands.cc snapshots/snapshot_volume.cc snapshots/stream_commands.cc
          files/entry_text.cc files/list.cc  # last, since they declare the name `json`
  DEPS cairn_cli_local cairn_cli_machine cairn_settings cairn_client_snapshots cairn_command_pages cairn_stripes OpenSSL::Crypto nlohmann_json::nlohmann_json)
cairn_cold_code(cairn_cli)
target_link_libraries(cairn_cli PRIVATE cairn_version)

cairn_binary(cairn SOURCES main.cc DEPS cairn_cli cairn_client)
cairn_cold_code(cairn)
target_link_libraries(cairn_cli PRIVATE cairn_replication)
