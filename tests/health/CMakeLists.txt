cairn_test(master_health_test
  SOURCES clock_jump_test.cc health_test.cc usable_space_test.cc ../master/fake_replicas.cc ../master/fakes.cc
  DEPS cairn_master_core)
