# Targets of this folder.
add_subdirectory(store)

# Everything but the disks' store (store/) and main: works on any ChunkStore, so that tests bring their own.
cairn_library(cairn_chunkserver
  SOURCES command_executor.cc control_stream.cc copier.cc copy_pace.cc data_metrics.cc data_service.cc data_session.cc disk_drainer.cc disk_relocation.cc
          disk_opening.cc disk_set.cc group_flusher.cc local_read_server.cc proto_values.cc rate_limiter.cc reclaimer.cc request_handler.cc scrubber.cc server.cc server_metrics.cc stager.cc
          staging_area.cc block_salvage.cc disk_monitor.cc
  DEPS cairn_metrics cairn_net cairn_wire cairn_replication cairn_daemon cairn_common cairn_proto OpenSSL::Crypto)
target_sources(cairn_chunkserver PRIVATE history_keeper.cc)

cairn_daemon(cairn-chunkserver
  SOURCES main.cc
  DEPS cairn_chunkserver cairn_chunk_store cairn_daemon cairn_command_pages cairn_metrics_endpoint)
target_compile_definitions(cairn-chunkserver PRIVATE CAIRN_VERSION="${PROJECT_VERSION}")
