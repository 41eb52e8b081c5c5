# The deterministic state machine and its queries: no gRPC, no RocksDB, no clocks.
cairn_library(cairn_master_state
  SOURCES acl.cc chunk_ops.cc chunk_queries.cc context.cc effects.cc events.cc fsck.cc fsck_checker.cc fsck_chunks.cc fsck_names.cc fsck_plan.cc keys.cc namespace_ops.cc pending_shrinks.cc permissions.cc queries.cc records.cc
          ops/state_machine.cc trash.cc xattrs.cc volumes.cc ops/volume.cc
          ops/accessed.cc ops/configuration.cc ops/create.cc ops/event.cc ops/fork.cc ops/change_form.cc cold.cc ops/lease.cc ops/policy.cc ops/rebalance.cc ops/remove.cc ops/rename.cc ops/repair_chunks.cc ops/repair_counts.cc ops/repair_lists.cc ops/repair_metadata.cc ops/repair_names.cc ops/server.cc ops/session.cc
          ops/set_attr.cc ops/trash.cc ops/write_back.cc ops/xattr.cc trash_clock.cc
          chunk_files.cc chunk_refs.cc fsck_refs.cc ops/clones.cc ops/repair_refs.cc
          adoption.cc chunk_families.cc history_count.cc metadata_allowance.cc past_policies.cc schedules.cc snapshot_quota.cc
          fsck_usage.cc quotas.cc usage_ledger.cc usage_records.cc shown_ids.cc shown_reader.cc
          live_changes.cc origins.cc roll_forward.cc staging.cc staging_checks.cc wanted_tree.cc ops/staging.cc
          changes.cc fsck_history.cc history.cc history_removal.cc history_scope.cc inode_comparer.cc ops/repair_history.cc snapshot_reader.cc snapshots.cc
  DEPS cairn_meta_txn cairn_proto cairn_replication cairn_common)
target_sources(cairn_master_state PRIVATE mirrors.cc spanning_appends.cc)
target_sources(cairn_master_state PRIVATE feed_capture.cc feed_log.cc feed_places.cc)
target_sources(cairn_master_state PRIVATE object_lister.cc objects.cc path_walker.cc ops/object_steps.cc ops/put.cc ops/queue_steps.cc ops/transaction.cc queues.cc)
