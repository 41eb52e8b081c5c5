# Write-behind, quorum writes and verified reads of one file (file_data.h).
cairn_library(cairn_client_data
  SOURCES byte_budget.cc copy_path.cc copy_plan.cc dirty_extents.cc extents.cc fetch.cc file_core.cc file_data.cc files_ahead.cc flush_path.cc laggards.cc local_reader.cc mutation_log.cc
          read_ahead.cc read_path.cc reread_path.cc small_read.cc scheduler.cc seal_gatherer.cc seal_path.cc send_path.cc server_directory.cc server_sync.cc server_trust.cc staged_path.cc staged_piece.cc timed_reads.cc take_back.cc trouble.cc write_path.cc written_tails.cc
  DEPS cairn_client_base cairn_net cairn_replication cairn_wire cairn_daemon cairn_common Threads::Threads)
