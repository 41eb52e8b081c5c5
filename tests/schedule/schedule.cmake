# When each test runs. guarantees.cmake chooses the cluster tests of plain `scripts/test`.

# These have no cluster, but need more packages than plain `scripts/test` installs.
set_tests_properties(docs_site_test lint_test PROPERTIES LABELS extra)

# variations(OF TEST ...): these run only in `scripts/test full`, since the test OF covers their feature in CI.
function(variations of)
  set_tests_properties(${ARGN} PROPERTIES LABELS full)
endfunction()
variations(cluster_fault_matrix_test cluster_minority_test cluster_far_away_test cluster_many_writers_test)
variations(cluster_full_cluster_test accident_repair_test masters_space_test)
variations(cluster_mount_outage_test coherence_absence_test)
variations(cluster_recovery_commands_test cluster_restore_test cold_restores_test snapshots_mishaps_test)
variations(cluster_relay_link_test cluster_full_link_test)
variations(cluster_server_admin_test cluster_admin_day_test cluster_drain_failure_test cluster_skewed_test)
variations(coherence_sharing_test coherence_handover_test coherence_meeting_test coherence_programs_test)
variations(fuse_mount_test fuse_posix_test)
variations(parser_fuzz_test master_fuzz_test store_fuzz_test)
variations(store_test store_model_test)
variations(machines_life_test machines_kills_test)
variations(machines_recovery_test machines_recovery_rivals_test)
variations(master_health_test accident_status_test site_etcd_test site_hosts_test)
variations(masters_local_cluster_test masters_admin_test masters_large_batch_test masters_stores_test masters_terms_test)
variations(posix_cairn_test posix_local_test programs_large_directory_test programs_programs_test programs_systems_test skeleton_test)
variations(security_join_test security_authority_test security_cluster_key_test security_machines_test)
variations(site_input_test cluster_bad_input_test cluster_misbehaving_client_test)
variations(snapshots_mirror_test snapshots_disaster_test)
variations(snapshots_model_test snapshots_shared_chunks_test)

# The longest tests start first. scripts/test-report --record updates their times, in seconds.
# `quick` takes the shortest ones that fit its budget.
set(quick_budget_seconds 1000)
file(STRINGS ${CMAKE_CURRENT_LIST_DIR}/times.txt rows)
list(TRANSFORM rows REPLACE "(.+) (.+)" "\\2 \\1")
list(SORT rows COMPARE NATURAL)
foreach(row ${rows})
  separate_arguments(row)
  list(POP_FRONT row seconds test)
  set_tests_properties(${test} PROPERTIES COST ${seconds})
  math(EXPR quick_budget_seconds "${quick_budget_seconds} - ${seconds}")
  if(quick_budget_seconds LESS 0)
    set_tests_properties(${test} PROPERTIES LABELS slow)
  endif()
endforeach()

# These measure queues, rates or pauses, so they run alone.
set_tests_properties(
  cluster_failover_test cluster_full_link_test cluster_relay_link_test cluster_repair_pace_test cluster_slow_server_test
  PROPERTIES RUN_SERIAL TRUE LABELS slow)

# A browser, or a site with its own etcd, needs the processor time of several tests.
set_tests_properties(cluster_console_test site_etcd_test site_hosts_test site_network_test PROPERTIES PROCESSORS 2)

# With an equal share of the processors, it would end long after the other tests, beside idle cores.
set_tests_properties(service_sim_test PROPERTIES PROCESSORS 3)

# These mainly print figures. laggards_test.cc and copy_pace_test.cc check the same mechanisms by default.
set_tests_properties(cluster_repair_pace_test cluster_slow_server_test PROPERTIES LABELS long)

# Shortens a test with an environment variable, unless the caller has set that or CAIRN_UNSAMPLED, as `full` does.
function(sample test variable value)
  set_tests_properties(${test} PROPERTIES LABELS sampled)
  if(NOT DEFINED ENV{CAIRN_UNSAMPLED} AND NOT DEFINED ENV{${variable}})
    set_tests_properties(${test} PROPERTIES ENVIRONMENT_MODIFICATION "${variable}=set:${value}")
  endif()
endfunction()
function(sample_cases test expression)
  sample(${test} PYTEST_ADDOPTS "-k '${expression}'")
endfunction()
sample(cli_names_test CAIRN_NAMES_STRIDE 50)
sample(cluster_console_test GTEST_FILTER *.ValuesAreThe*:*.ChangesShow*:AdminTokenTest.*)
sample(cluster_failover_test CAIRN_FAILOVERS 3)
sample(cluster_power_cut_test CAIRN_POWER_CUTS 1)
sample(copy_differences_test CAIRN_KILL_SEEDS 2)
sample(coreutils_test CAIRN_COREUTILS_CASES 10)
sample(disks_model_test CAIRN_MODEL_SEEDS 1)
sample(faults_sweep_test CAIRN_FAULT_STRIDE 24)
sample(python_faults_test CAIRN_ROUNDS 2)
sample(rsync_flags_test CAIRN_RSYNC_SEEDS 4)
sample(rsync_test CAIRN_RSYNC_SEEDS 4)
sample(masters_tails_test CAIRN_FAILOVERS 4)
sample(s3_mounts_test CAIRN_MODEL_RUNS 1)
sample(service_sim_test GTEST_FILTER
  *.EveryPromiseIsKept*:*.AllFeaturesMeet:*.ChunksCool*:*.ClonesAnd*:*.CopiesShow*:*.AllKinds*:*.SeveralMasters*:*.ASeedReplays*:*.ASyncFails*:*.APowerCut*:*.TimesOutlast*:*.LocksTheFeed*:ServiceRegistry.*:CaseCounts.*:FileHistoryTest.*)
sample(snapshots_model_test CAIRN_MODEL_RUNS 4)
sample(store_accident_test GTEST_FILTER -*/xfs:*/btrfs)
sample_cases(cold_losses_test "two_destroyed or a_delete or rotten")
sample_cases(cold_promises_test "not older and not 300 and not too_many")
sample_cases(disks_adoption_test "not (stays or removed or cs3-hdd or restore or swapped or added)")
sample_cases(disks_changes_test "not by_itself")
sample_cases(machines_life_test "not (repeating or stopped_units or returns or expired)")
sample_cases(machines_moving_test "leaders_machine or wrong_address")
sample_cases(machines_recovery_test "refuses or lost_etcd or most_masters")
sample_cases(machines_recovery_anew_test "old_names or own_mount")
sample_cases(machines_refusals_test "not (9410 or 9478 or 9479 or 5m or etcdctl or something_else or unsuitable)")
sample_cases(s3_clients_test "boto3 or https_refuses")
sample_cases(site_input_test "not every_reader or settings or GiB")
sample_cases(site_network_test "doctor_finds or unreachable_standby")
sample_cases(snapshots_mirror_progress_test "accepted_loss")
sample_cases(snapshots_sharing_test "stay_shared or restore_adopts")

# These do more with CAIRN_LONG_TESTS.
set(scalable
  appends_dead_mount_test cluster_drain_failure_test cluster_mount_outage_test cluster_policy_change_test
  cluster_rebalance_test cluster_repair_pace_test cluster_server_admin_test cluster_skewed_test cluster_slow_server_test
  coherence_appends_test coherence_programs_test hosts_names_test packages_test programs_databases_test programs_large_directory_test
  power_rollbacks_test programs_lost_writes_test programs_programs_test programs_systems_test snapshots_fork_test snapshots_instant_test)
set_tests_properties(${scalable} PROPERTIES LABELS sizes)
if(DEFINED ENV{CAIRN_LONG_TESTS})
  set_tests_properties(${scalable} PROPERTIES TIMEOUT 14400)
endif()

# Under scripts/sanitize.
if(DEFINED ENV{CAIRN_SANITIZED_TESTS})
  list(TRANSFORM rows REPLACE ".* " "" OUTPUT_VARIABLE tests)
  set_tests_properties(${tests} PROPERTIES TIMEOUT 2400)
  # Each of its changes is passed up 3,000 directories, which takes a sanitized master half an hour.
  sample(posix_cairn_test GTEST_FILTER -*.ThereIsNoLimitToTheDepth)
else()
  sample(accident_old_metadata_test GTEST_FILTER *.AMasterOnAnOldCopy*)
  sample(posix_cairn_test GTEST_FILTER -*.ManyEntries)
endif()
sample(store_test GTEST_FILTER -*GiveAllSpaceBack/1:*GiveAllSpaceBack/2:*GiveAllSpaceBack/3)
