# Write-behind and quorum writes (write_pipeline.h).
cairn_library(cairn_client_write
  SOURCES announcer.cc append_order.cc chunk_table.cc commit_tracker.cc dirty_extents.cc disk_syncer.cc file_writer.cc
          flusher.cc laggard_pacer.cc lease_closer.cc loss_detector.cc membership.cc mutation_log.cc mutation_sender.cc place_tracker.cc
          seal_gatherer.cc sealer.cc send_window.cc shared_window.cc staged_piece.cc stall_clock.cc
          sync_watch.cc tail_keeper.cc take_back.cc unsynced_writes.cc
          write_budget.cc write_buffer.cc write_failures.cc write_pipeline.cc write_ticker.cc write_view.cc
          written_tails.cc
  DEPS cairn_client_layout cairn_client_relay)
# g++ misreads a std::optional that was reset.
target_compile_options(cairn_client_write PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-maybe-uninitialized>)
