# The deterministic state machine and its queries: no gRPC, no RocksDB, no clocks.
cairn_library(cairn_master_state
  SOURCES acl.cc chunk_ops.cc chunk_queries.cc context.cc effects.cc events.cc fsck.cc fsck_checker.cc fsck_chunks.cc
          fsck_names.cc fsck_plan.cc keys.cc namespace_ops.cc pending_shrinks.cc permissions.cc queries.cc records.cc
          trash.cc trash_clock.cc xattrs.cc
          ops/accessed.cc ops/change_form.cc ops/clones.cc ops/configuration.cc ops/create.cc ops/event.cc ops/fork.cc
          ops/lease.cc ops/object_steps.cc ops/policy.cc ops/put.cc ops/queue_steps.cc ops/rebalance.cc ops/remove.cc
          ops/rename.cc ops/repair_ahead.cc ops/repair_chunks.cc ops/repair_counts.cc ops/repair_history.cc ops/repair_lists.cc
          ops/repair_metadata.cc ops/repair_names.cc ops/repair_refs.cc ops/server.cc ops/session.cc ops/set_attr.cc
          ops/staging.cc ops/state_machine.cc ops/transaction.cc ops/trash.cc ops/volume.cc ops/write_back.cc
          ops/xattr.cc
          snapshots/past_restores.cc
          chunks/adoption.cc chunks/chunk_families.cc chunks/chunk_files.cc chunks/chunk_refs.cc chunks/cold.cc chunks/cuts.cc
          chunks/fsck_refs.cc chunks/governed_chunks.cc chunks/rollback_list.cc chunks/rollbacks.cc chunks/replica_sets.cc chunks/spanning_appends.cc
          feed/feed_capture.cc feed/feed_log.cc feed/feed_places.cc
          snapshots/fsck_history.cc snapshots/alterations.cc snapshots/history.cc snapshots/history_count.cc snapshots/history_removal.cc
          snapshots/history_scope.cc snapshots/past_policies.cc snapshots/schedules.cc snapshots/shown_ids.cc
          snapshots/shown_reader.cc snapshots/snapshot_quota.cc snapshots/snapshot_reader.cc snapshots/snapshots.cc
          streams/changes.cc streams/inode_comparer.cc streams/live_changes.cc streams/mirrors.cc streams/origins.cc
          streams/roll_forward.cc streams/staging.cc streams/staging_checks.cc streams/wanted_tree.cc
          tenants/fsck_usage.cc tenants/metadata_allowance.cc tenants/quotas.cc tenants/usage_ledger.cc
          tenants/usage_records.cc tenants/volumes.cc
          transactions/object_lister.cc transactions/objects.cc transactions/parts_directories.cc
          transactions/path_walker.cc transactions/queues.cc
  DEPS cairn_meta_txn cairn_proto cairn_replication cairn_common)
