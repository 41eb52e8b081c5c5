# Targets of this folder.
add_subdirectory(access)
add_subdirectory(relay)
add_subdirectory(store)

# Everything but the disks' store (store/) and main: works on any ChunkStore, so that tests bring their own.
cairn_library(cairn_chunkserver
  SOURCES control/command_executor.cc control/control_stream.cc transfer/copier.cc disks/copy_pace.cc service/data_metrics.cc service/data_service.cc service/data_session.cc disks/disk_drainer.cc disks/disk_relocation.cc
          disks/disk_opening.cc disks/disk_set.cc disks/group_flusher.cc service/local_read_server.cc control/proto_values.cc disks/reclaimer.cc service/request_handler.cc disks/scrubber.cc server.cc server_metrics.cc service/stager.cc
          service/staging_area.cc transfer/block_salvage.cc transfer/local_copy.cc disks/disk_monitor.cc disks/disk_queue.cc service/disk_dispatcher.cc service/loop_stand_in.cc
  DEPS cairn_settings cairn_stripes cairn_chunkserver_access cairn_chunkserver_relay cairn_discovery cairn_identity cairn_metrics cairn_net cairn_wire cairn_range_digest cairn_replication cairn_daemon cairn_common cairn_proto OpenSSL::Crypto)
target_sources(cairn_chunkserver PRIVATE control/history_keeper.cc control/peer_prober.cc control/security_keeper.cc control/sharing.cc cold/cold_jobs.cc cold/cold_reads.cc
  control/loading_reporter.cc disks/chunk_locations.cc disks/scrub_pace.cc disks/disk_balancer.cc disks/disk_changes.cc disks/disk_table.cc disk_reload.cc tuning.cc disks/disk_work.cc
  disks/move_batches.cc disks/move_targets.cc disks/replica_move.cc disks/wanted_classes.cc control/kept_on_disks.cc transfer/block_digests.cc
  control/metadata_copies.cc)
target_link_libraries(cairn_chunkserver PUBLIC cairn_copy_files)

cairn_daemon(cairn-chunkserver
  SOURCES main.cc
  DEPS cairn_chunkserver cairn_chunk_store cairn_daemon cairn_command_pages cairn_metrics_endpoint)
target_link_libraries(cairn-chunkserver PRIVATE cairn_version)
cairn_cold_code(cairn-chunkserver)
