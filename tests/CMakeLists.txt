cairn_test_library(cairn_family_main SOURCES support/family_main.cc DEPS GTest::gtest)
target_compile_definitions(cairn_family_main PRIVATE CAIRN_TEST_FILES="$<TARGET_PROPERTY:CAIRN_TEST_FILES>")

# A test that replaces functions of the C library, or has settings of its own, must remain a program of its own.
cairn_compile_together(chunkserver_tests chunkserver_test chunkserver_control_test chunkserver_disk_faults_test)
cairn_compile_together(cli_tests cli_commands_test cli_core_test cli_process_test copy_test daily_parts_test)
cairn_compile_together(common_tests common_test daemon_test locks_test wire_test)
cairn_compile_together(format_tests capability_test seal_test security_fuzz_test stream_format_test tls_test)
cairn_compile_together(fuse_tests fuse_mount_test fuse_unit_test)
cairn_compile_together(history_tests name_history_test register_history_test)
cairn_compile_together(leader_tests master_balance_test master_core_test master_health_test master_jobs_test)
cairn_compile_together(service_tests console_test large_files_test master_courtesy_test master_grpc_test master_machines_test)
cairn_compile_together(state_tests fsck_test master_cores_test state_test)
cairn_compile_together(store_tests store_accident_test store_test)

# Tests mirror the sources: tests/common tests common/, and so on. Each folder lists its own.
foreach(folder unity canaries sanitizers structure common copy power locks replication wire net metrics store chunkserver state master replicated_log health recovery client client/data fake_client fuse cli console sim cluster relay accidents compat etcd masters machines site security tenants snapshots faults coreutils lint scripts docs posix permissions programs export packages coherence behind appends records transactions feed quorum compression library python s3 kubernetes cold disks daily hosts scale bench fuzz schedule)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
foreach(target posix_test cairn_cluster_harness cairn_coherence_worker cairn_fake_client cairn_store_testing
               cairn_model_kv cairn_power_testing cairn-sim meta_store_writer)
  cairn_test_code(${target})
endforeach()
