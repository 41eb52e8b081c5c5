# Tests with real processes. They use the binaries of this build with their default settings.
add_library(cairn_cluster_harness STATIC harness.cc probe.cc machines.cc load/load_process.cc)
target_link_libraries(cairn_cluster_harness PUBLIC cairn_flags cairn_daemon cairn_net cairn_wire OpenSSL::Crypto GTest::gtest)
target_compile_definitions(cairn_cluster_harness PUBLIC CAIRN_BIN_DIR="${CMAKE_RUNTIME_OUTPUT_DIRECTORY}"
                                                         CAIRN_TEST_DIR="${CMAKE_BINARY_DIR}/tests")

cairn_test(register_history_test SOURCES register_history_test.cc load/register_history.cc DEPS cairn_flags)
cairn_test(name_history_test SOURCES name_history_test.cc load/name_history.cc DEPS cairn_flags)

# Load generators: processes of their own, so that no test that forks holds an open file of a mount.
add_executable(cairn-power-load load/power_load.cc load/block_file.cc load/name_tree.cc)
target_link_libraries(cairn-power-load PRIVATE cairn_flags)
add_executable(cairn-stream-load load/stream_load.cc load/register_history.cc)
target_link_libraries(cairn-stream-load PRIVATE cairn_flags)
add_executable(cairn-call-load load/call_load.cc)
target_link_libraries(cairn-call-load PRIVATE cairn_flags)
add_executable(cairn-name-load load/name_load.cc load/name_history.cc)
target_link_libraries(cairn-name-load PRIVATE cairn_flags)
add_executable(cairn-ledger-load load/ledger_load.cc)
target_link_libraries(cairn-ledger-load PRIVATE cairn_flags)
add_executable(cairn-late-link load/late_link.cc)
target_link_libraries(cairn-late-link PRIVATE cairn_flags)
set_target_properties(cairn-late-link cairn-power-load cairn-stream-load cairn-call-load cairn-name-load cairn-ledger-load PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

cairn_test_family(cluster
  NAMES tree chunkserver_kill quorum_loss master_kill mount_kill mount_outage damage bad_input commit power_cut minority
        full_cluster full_link server_admin drain_failure policy_change rebalance recovery_commands trash metrics fault_matrix admin_day admin_topology copy_range
        console fsck_repair misbehaving_client fault_moments skewed local_reads rolling_restart namespace slow_server repair_pace far_away files_ahead restore many_writers failover
  DEPS cairn_cluster_harness cairn_meta_store cairn_master_state cairn_chunk_store PkgConfig::httplib
  TIMEOUT 600 LABELS cluster)
target_sources(cluster_tests PRIVATE browser.cc)
target_compile_definitions(cluster_tests PRIVATE CAIRN_SOURCE_DIR="${CMAKE_SOURCE_DIR}")
set_target_properties(cluster_tests PROPERTIES UNITY_BUILD_BATCH_SIZE 21)
add_dependencies(cluster_power_cut_test cairn-power-load)
add_dependencies(cluster_minority_test cairn-stream-load)
add_dependencies(cluster_fault_matrix_test cairn-stream-load)
add_dependencies(cluster_fault_moments_test cairn-stream-load cairn-call-load)
add_dependencies(cluster_namespace_test cairn-name-load)
add_dependencies(cluster_slow_server_test cairn-call-load)
add_dependencies(cluster_far_away_test cairn-call-load cairn-late-link)
add_dependencies(cluster_full_link_test cairn-call-load)
add_dependencies(cluster_failover_test cairn-stream-load cairn-name-load cairn-ledger-load)
