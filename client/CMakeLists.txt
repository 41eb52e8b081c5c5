# What is the same for every Client, also for test doubles: path resolution, permission checks and interruption of waits.
cairn_library(cairn_client_base
  SOURCES feed/change_feed.cc interrupt.cc lent_read.cc path.cc permission.cc records/record_format.cc records/record_storage.cc records/time_marks.cc thread_credentials.cc transactions/file_version.cc
          transactions/tree_sync.cc
  DEPS cairn_common)

# The data of one file. Each folder uses only those before it.
add_subdirectory(io)
add_subdirectory(access)
add_subdirectory(relay)
add_subdirectory(layout)
add_subdirectory(write)
add_subdirectory(read)
add_subdirectory(copy)
add_subdirectory(data)

# The session with the master (session/) and what is cached under leases (cache/).
cairn_library(cairn_client_convert
  SOURCES session/convert.cc
  DEPS cairn_request_traits cairn_proto cairn_common)
cairn_library(cairn_client_session
  SOURCES
    session/master_clock.cc session/session.cc
    session/session_stream.cc
  DEPS cairn_client_convert cairn_client_data cairn_client_base cairn_discovery cairn_proto cairn_daemon cairn_common)
cairn_library(cairn_client_frames
  SOURCES session/frame_stream.cc
  DEPS cairn_client_session cairn_identity cairn_net)
cairn_library(cairn_client_cache
  SOURCES cache/apply_reply.cc cache/lease_cache.cc
  DEPS cairn_client_convert)
# Open files and their leases (files/), the operations on them (ops/), and the Client that composes both (impl/).
cairn_library(cairn_client_files
  SOURCES
    files/access_times.cc
    files/append_hints.cc
    files/append_hold.cc
    files/commit_sender.cc
    files/credit_account.cc
    files/file_lease.cc
    files/handle_table.cc
    files/kernel_invalidator.cc
    files/lease_evictor.cc
    files/lease_gate.cc
    files/lease_lowering.cc
    files/lease_purger.cc
    files/lease_runner.cc
    files/mapped_files.cc
    files/master_calls.cc
    files/open_file.cc
    files/open_file_table.cc
    files/open_holds.cc
    files/recall_handler.cc
    files/shutdown_state.cc
    files/suspender.cc
    files/untold_losses.cc
    files/write_back.cc
    files/write_credit.cc
    files/written_file_set.cc
  DEPS cairn_client_cache cairn_client_session)
cairn_library(cairn_client_ops
  SOURCES
    feed/feed_client.cc
    locks/lock_client.cc
    locks/lock_losses.cc
    ops/attribute_reader.cc
    ops/attribute_writer.cc
    ops/bandwidth_pacer.cc
    ops/copy_ops.cc
    ops/lock_ops.cc
    ops/lookup_ops.cc
    ops/mount_sync.cc
    ops/namespace_ops.cc
    ops/open_ops.cc
    ops/policy_ops.cc ops/snapshot_call.cc
    ops/read_ops.cc
    ops/rename_sync.cc
    ops/rollback_report.cc
    ops/sync_ops.cc
    ops/trash_ops.cc
    ops/write_ops.cc
    ops/xattr_ops.cc
    replicas/replica_client.cc
  DEPS cairn_client_files cairn_locks)
target_sources(cairn_client_ops PRIVATE
  records/leased_storage.cc records/queue_file.cc records/queue_steps.cc records/record_appender.cc records/record_client.cc records/record_follower.cc)
target_sources(cairn_client_ops PRIVATE objects/objects.cc transactions/transaction_client.cc)
# Changes that a mount answers by itself and sends later.
cairn_library(cairn_client_behind
  SOURCES behind/change_queue.cc behind/change_sender.cc behind/directory_leases.cc behind/local_changes.cc
  DEPS cairn_client_ops)
cairn_library(cairn_client_core
  SOURCES impl/capability_link.cc impl/client_handover.cc impl/client_impl.cc impl/session_events.cc impl/write_behind_client.cc
  DEPS cairn_client_access cairn_client_behind cairn_client_ops)
# What the mount and the CLI link.
cairn_library(cairn_client
  SOURCES impl/connect.cc
  DEPS cairn_client_core cairn_client_frames cairn_client_data cairn_net)
# Backup streams, over any Client.
add_subdirectory(snapshots)
