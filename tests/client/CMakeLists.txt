cairn_test(client_test
  SOURCES access_times_test.cc canary_test.cc credit_account_test.cc fake_master.cc fake_master_operations.cc file_lease_test.cc file_locks_test.cc file_test.cc handover_test.cc lapse_test.cc losses_test.cc open_file_table_test.cc permission_test.cc recall_test.cc ../records/records_test.cc round_trips_test.cc master_clock_test.cc session_test.cc stale_attributes_test.cc sync_everything_test.cc
  DEPS cairn_client_core
  TIMEOUT 300)
cairn_test(client_frame_session_test
  SOURCES frame_session_test.cc
  DEPS cairn_client_frames)
# Needs the daemons.
if(TARGET cairn-master AND TARGET cairn-chunkserver)
  cairn_test(client_e2e_test
    SOURCES e2e_test.cc
    DEPS cairn_client
    TIMEOUT 300
    LABELS cluster)
  target_compile_definitions(client_e2e_test PRIVATE CAIRN_BIN_DIR="${CMAKE_RUNTIME_OUTPUT_DIRECTORY}")
  add_dependencies(client_e2e_test cairn-master cairn-chunkserver)
endif()
