# The deterministic simulator of the replication protocol: library, command and tests (docs/development/simulator.md).
cairn_library(cairn_sim
  SOURCES case_counts.cc checker.cc client.cc master.cc master_changes.cc server.cc simulation.cc world.cc
  DEPS cairn_replication fmt::fmt)

# The operating system of the service simulator. Whatever links it gets its versions of the calls in os/*_calls.cc.
set(calls os/machine_calls.cc os/socket_calls.cc os/thread_calls.cc)
cairn_library(cairn_sim_os SOURCES os/fiber.cc os/kernel.cc os/network.cc os/threads.cc ${calls} DEPS cairn_sim cairn_daemon)
target_compile_options(cairn_sim_os PRIVATE -U_FORTIFY_SOURCE)  # which forbids a longjmp to another stack
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${calls})
foreach(source ${calls})
  file(READ ${source} text)
  string(REGEX MATCHALL "CAIRN_WRAP\\([ \n]*[A-Za-z0-9_]+" wrapped "${text}")
  list(TRANSFORM wrapped REPLACE "CAIRN_WRAP\\([ \n]*" "-Wl,--wrap=")
  target_link_options(cairn_sim_os INTERFACE ${wrapped})
endforeach()

# Disks, applications and their checkers. They know nothing of the masters.
cairn_library(cairn_sim_workloads
  SOURCES service/file_history.cc service/file_user.cc service/model_store.cc service/name_user.cc service/record_user.cc
          service/clone_user.cc service/register.cc service/replica_watch.cc service/snapshot_user.cc service/transaction_user.cc service/workload.cc
  DEPS cairn_sim_os cairn_client cairn_chunkserver)
cairn_library(cairn_service_sim
  SOURCES service/administrator.cc service/adoption_drill.cc service/applications.cc service/canaries.cc service/client_faults.cc service/client_node.cc
          service/cluster.cc service/cold_seasons.cc service/cold_watch.cc service/feed_user.cc service/lock_user.cc service/move_user.cc service/queue_user.cc
          service/disaster.cc service/etcd_node.cc service/faults.cc service/fiber_executor.cc service/grant_watch.cc
          service/log_checker.cc service/master_drills.cc service/master_faults.cc service/master_gateway.cc service/master_group.cc
          service/return_drill.cc service/late_sync_drill.cc service/late_writer_drill.cc service/master_node.cc service/master_watch.cc service/moved_chunk_drill.cc service/own_process.cc service/power_cut_drill.cc service/read_only_drill.cc service/relay_drill.cc service/times_drill.cc service/turns_drill.cc service/data_set_drill.cc service/replicated_master.cc
          service/copy_disks.cc service/quota_watch.cc service/restore_drill.cc service/restorer.cc service/server_node.cc service/simulation.cc service/stale_master.cc service/wholeness.cc
  DEPS cairn_sim_workloads cairn_master_seed cairn_model_kv)
cairn_test_code(cairn_service_sim)  # the time goes to the code that it drives
target_link_options(cairn_service_sim INTERFACE -Wl,--wrap=ec_encode_data)
cairn_daemon(cairn-sim SOURCES main.cc DEPS cairn_sim cairn_service_sim)
cairn_test(sim_test SOURCES sim_test.cc DEPS cairn_sim)
cairn_test(service_sim_test SOURCES case_counts_test.cc fiber_executor_test.cc file_history_test.cc service_sim_test.cc DEPS cairn_service_sim TIMEOUT 1800)
if(NOT CAIRN_SANITIZE)
  target_link_libraries(sim_test PRIVATE PkgConfig::tcmalloc)
  target_link_libraries(service_sim_test PRIVATE PkgConfig::tcmalloc)
endif()
cairn_add_test(sim_command_test
  COMMAND ${CMAKE_SOURCE_DIR}/tests/run-pytest $<TARGET_FILE:cairn-sim> ${CMAKE_CURRENT_SOURCE_DIR}/test_command.py)
# The list of canaries as a person sees it, and some of the soak.
add_test(NAME sim_list_test COMMAND cairn-sim --list)
set_tests_properties(sim_list_test PROPERTIES PASS_REGULAR_EXPRESSION "delete_at_quorum")
add_test(NAME sim_soak_test COMMAND cairn-sim --days 12 --from 100000)
add_test(NAME service_sim_soak_test COMMAND cairn-sim --service --focus all --seeds 1000 --from 100000)
set_tests_properties(sim_soak_test service_sim_soak_test PROPERTIES TIMEOUT 1800 LABELS long PASS_REGULAR_EXPRESSION "every promise kept")
