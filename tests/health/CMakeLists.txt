cairn_test(master_health_test
  SOURCES clock_jump_test.cc health_test.cc loading_server_test.cc usable_space_test.cc
  DEPS cairn_master_fakes cairn_master_core)
