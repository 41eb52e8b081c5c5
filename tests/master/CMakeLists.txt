cairn_test_library(cairn_master_fakes SOURCES fake_replicas.cc fakes.cc DEPS cairn_master_core GTest::gtest)

cairn_test(master_cores_test SCOPED
  SOURCES chunk_history_test.cc commander_test.cc copy_verdict_test.cc copysets_test.cc disk_roster_test.cc latency_watch_test.cc lease_table_test.cc master_findings_test.cc placement_test.cc rebalance_planner_test.cc repair_planner_test.cc scan_schedule_test.cc session_registry_test.cc slices_test.cc
  DEPS cairn_master_cores)
cairn_test(master_core_test
  SOURCES disk_adoption_test.cc core_admin_test.cc core_audit_test.cc core_failures_test.cc core_files_test.cc core_limits_test.cc core_next_members_test.cc core_pauses_test.cc core_races_test.cc core_restarts_test.cc core_rebalance_scope_test.cc core_replicas_test.cc core_storm_test.cc core_take_back_test.cc core_topology_test.cc delete_ahead_test.cc forgotten_writes_test.cc hmac_test.cc leader_test.cc log_tail_test.cc core_repair_test.cc simulator_findings_test.cc write_in_flight_test.cc
          feature_level_test.cc range_comparison_test.cc
  DEPS cairn_master_fakes cairn_master_core)
# The files of these are watched at fsync: a program of its own.
cairn_test(master_power_test
  SOURCES power_test.cc
  DEPS cairn_master_fakes cairn_master cairn_client_frames cairn_power_testing)
cairn_test(master_grpc_test
  SOURCES admin_service_test.cc grpc_test.cc isolation_test.cc metadata_checks_test.cc restore_test.cc status_metrics_test.cc
  DEPS cairn_master_fakes cairn_master cairn_client_frames)
cairn_test(master_fuzz_test
  SOURCES core_fuzz_test.cc
  DEPS cairn_master_fakes cairn_master_core)
cairn_test(master_courtesy_test
  SOURCES compare_requests_test.cc courtesy_test.cc credit_test.cc feed_model_test.cc feed_requests_test.cc large_cluster_test.cc queues_test.cc request_traits_test.cc transaction_test.cc volumes_test.cc
  DEPS cairn_master_fakes cairn_master_core)
cairn_test(master_jobs_test SOURCES jobs_model_test.cc jobs_test.cc repair_order_test.cc DEPS cairn_jobs_model)
cairn_test(master_balance_test SOURCES balance_model_test.cc capacity_history_test.cc space_test.cc DEPS cairn_master_fakes cairn_master_core)
