# The deterministic simulator of the replication protocol: library, command and tests (docs/development/simulator.md).
cairn_library(cairn_sim
  SOURCES checker.cc client.cc master.cc master_changes.cc server.cc simulation.cc world.cc
  DEPS cairn_replication)
# The same with the production master and the client's leases and data path (docs/development/testing.md).
cairn_library(cairn_service_sim
  SOURCES service/administrator.cc service/canaries.cc service/client_changes.cc service/client_files.cc service/client_node.cc
          service/client_reads.cc service/client_sync.cc service/client_truncate.cc service/disaster.cc service/file_bytes.cc service/history.cc service/history_names.cc service/history_reads.cc service/link.cc service/master_node.cc
          service/server_node.cc service/session.cc service/simulation.cc service/snapshot_user.cc service/stale_master.cc service/wholeness.cc
          service/chunk_watch.cc service/data_path.cc service/data_server.cc service/data_transport.cc service/fiber.cc service/fiber_executor.cc service/session_port.cc
          service/etcd_node.cc service/log_checker.cc service/master_drills.cc service/master_faults.cc service/master_group.cc service/replicated_master.cc
  DEPS cairn_sim cairn_master_core cairn_master_replication cairn_model_kv cairn_meta_txn cairn_client_cache cairn_client_data)
cairn_daemon(cairn-sim SOURCES main.cc DEPS cairn_sim cairn_service_sim)
cairn_test(sim_test SOURCES sim_test.cc DEPS cairn_sim)
cairn_test(fiber_executor_test SOURCES fiber_executor_test.cc DEPS cairn_service_sim)
cairn_test(service_sim_test SOURCES service_sim_test.cc DEPS cairn_service_sim TIMEOUT 1800)
# The list of canaries as a person sees it, and some of the soak: five minutes of CPU.
add_test(NAME sim_list_test COMMAND cairn-sim --list)
set_tests_properties(sim_list_test PROPERTIES PASS_REGULAR_EXPRESSION "delete_at_quorum")
add_test(NAME sim_soak_test COMMAND cairn-sim --days 12 --from 100000)
add_test(NAME service_sim_soak_test COMMAND cairn-sim --service --focus 12 --seeds 2500 --from 100000)
set_tests_properties(sim_soak_test service_sim_soak_test PROPERTIES TIMEOUT 1200 PASS_REGULAR_EXPRESSION "every promise kept")
