cairn_test_library(cairn_client_data_fakes SOURCES fake_chunkserver.cc fake_cluster.cc DEPS cairn_client_data GTest::gtest)

cairn_test(client_data_test SCOPED
  SOURCES append_test.cc byte_budget_test.cc connection_test.cc copy_test.cc dirty_extents_test.cc files_ahead_test.cc flush_then_test.cc handover_test.cc laggards_test.cc lost_truncation_test.cc
          quorum_read_test.cc read_ahead_test.cc read_test.cc seal_test.cc shrink_test.cc server_sync_test.cc server_trust_test.cc sync_test.cc take_back_test.cc unsynced_writes_test.cc
          payload_test.cc shared_window_test.cc write_failures_test.cc write_progress_test.cc write_test.cc written_tails_test.cc
  DEPS cairn_client_data_fakes cairn_client_data)
cairn_test(client_local_reads_test
  SOURCES local_reader_test.cc timed_reads_test.cc
  DEPS cairn_client_data cairn_chunkserver cairn_chunk_store)
