# Write-behind, quorum writes and verified reads of one file (file_data.h).
cairn_library(cairn_client_data
  SOURCES
    copy_path.cc copy_plan.cc extents.cc fetch.cc file_core.cc file_data.cc flush_path.cc read_path.cc reread_path.cc seal_path.cc send_path.cc server_sync.cc small_read.cc staged_path.cc take_back.cc trouble.cc write_path.cc
    ../io/byte_budget.cc ../io/laggards.cc ../io/scheduler.cc ../io/server_directory.cc ../io/server_trust.cc ../io/transport.cc ../io/waiter.cc
    ../read/files_ahead.cc ../read/local_reader.cc ../read/read_ahead.cc ../read/timed_reads.cc
    ../write/dirty_extents.cc ../write/mutation_log.cc ../write/seal_gatherer.cc ../write/staged_piece.cc ../write/written_tails.cc
  DEPS cairn_client_base cairn_net cairn_replication cairn_wire cairn_daemon cairn_common Threads::Threads)
