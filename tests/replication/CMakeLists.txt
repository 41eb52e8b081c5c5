cairn_test(replication_test SCOPED
  SOURCES deletion_test.cc loss_advice_test.cc quorum_test.cc reader_test.cc recovery_losses_test.cc recovery_test.cc replica_fuzz_test.cc
          replica_test.cc writer_test.cc
  DEPS cairn_replication)
