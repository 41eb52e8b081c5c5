# When each test runs. A test that is named neither here nor in times.txt runs by default and in `scripts/test quick`.

# The longest tests start first. scripts/test-report --record updates their times, in seconds.
# `quick` takes the shortest ones that fit its budget, which six tests at a time use up in about three minutes.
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

# Too long for `quick`. Having no recorded time, they start last, apart from the tests of failovers.
set_tests_properties(cold_files_test cold_losses_test cold_restores_test s3_clients_test s3_faults_test PROPERTIES LABELS slow)

# These measure queues, rates or pauses, so they run alone.
set_tests_properties(
  cluster_failover_test cluster_full_link_test cluster_relay_link_test cluster_repair_pace_test cluster_slow_server_test
  PROPERTIES RUN_SERIAL TRUE LABELS slow)

# A browser, or a site with its own etcd, needs the processor time of several tests.
set_tests_properties(cluster_console_test site_etcd_test site_hosts_test site_network_test PROPERTIES PROCESSORS 2)

# These mainly print figures. laggards_test.cc and copy_pace_test.cc check the same mechanisms by default.
set_tests_properties(cluster_repair_pace_test cluster_slow_server_test PROPERTIES LABELS long)

# Shortens a test with an environment variable, unless the caller has set that or CAIRN_UNSAMPLED.
function(sample test variable value)
  set_tests_properties(${test} PROPERTIES LABELS sampled)
  if(NOT DEFINED ENV{CAIRN_UNSAMPLED} AND NOT DEFINED ENV{${variable}})
    set_tests_properties(${test} PROPERTIES ENVIRONMENT_MODIFICATION "${variable}=set:${value}")
  endif()
endfunction()
sample(cli_names_test CAIRN_NAMES_STRIDE 7)
sample(cluster_console_test GTEST_FILTER -*.EveryPageIsWholeInBothThemes*)
sample(cluster_failover_test CAIRN_FAILOVERS 3)
sample(cluster_power_cut_test CAIRN_POWER_CUTS 1)
sample(coreutils_test CAIRN_COREUTILS_CASES 10)
sample(python_faults_test CAIRN_ROUNDS 2)
sample(snapshots_model_test CAIRN_MODEL_RUNS 4)
sample(store_accident_test GTEST_FILTER -*/xfs:*/btrfs)

# These do more with CAIRN_LONG_TESTS.
set(scalable
  appends_dead_mount_test cluster_drain_failure_test cluster_mount_outage_test cluster_policy_change_test
  cluster_rebalance_test cluster_repair_pace_test cluster_server_admin_test cluster_skewed_test cluster_slow_server_test
  coherence_appends_test coherence_programs_test packages_test programs_databases_test programs_large_directory_test
  programs_programs_test programs_systems_test snapshots_fork_test snapshots_instant_test)
set_tests_properties(${scalable} PROPERTIES LABELS sizes)
if(DEFINED ENV{CAIRN_LONG_TESTS})
  set_tests_properties(${scalable} PROPERTIES TIMEOUT 14400)
endif()

# Under scripts/sanitize.
if(DEFINED ENV{CAIRN_SANITIZED_TESTS})
  set_tests_properties(library_test store_test PROPERTIES TIMEOUT 1200)
endif()
