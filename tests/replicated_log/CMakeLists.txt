cairn_library(cairn_model_kv SOURCES model_kv.cc DEPS cairn_common)
cairn_test(replicated_log_test
  SOURCES log_group.cc record_test.cc replicator_test.cc rules_test.cc tail_scenarios.cc tails_test.cc
    tail_connections_test.cc tail_file_test.cc
  DEPS cairn_master_replication cairn_master_tails cairn_model_kv)
