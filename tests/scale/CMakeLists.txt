cairn_test(large_files_test SOURCES large_files_test.cc large_sessions_test.cc DEPS cairn_master_fakes cairn_master_core)
# Fails if any round exceeds its limit of keys.
cairn_add_test(full_size_master_test COMMAND $<TARGET_FILE:full_size_master> --size 25000 TIMEOUT 600)
