cairn_library(cairn_store_testing
  SOURCES store_fixture.cc
  DEPS cairn_chunk_store GTest::gtest)
cairn_test(store_test
  SOURCES chunk_list_test.cc defragmenter_test.cc entry_cache_test.cc hot_extents_test.cc index_db_test.cc record_test.cc seen_chunks_test.cc sharing_test.cc spare_space_test.cc store_basic_test.cc store_damage_test.cc store_directory_test.cc store_read_test.cc store_recovery_test.cc store_space_test.cc store_sync_test.cc
  DEPS cairn_store_testing
  TIMEOUT 900)
cairn_test(store_model_test
  SOURCES store_model_test.cc
  DEPS cairn_store_testing
  TIMEOUT 300)
# The files of these are watched at fsync: a program of its own.
cairn_test(store_power_test
  SOURCES store_power_test.cc
  DEPS cairn_store_testing cairn_power_testing
  TIMEOUT 300)
cairn_test(store_accident_test
  SOURCES full_disk_test.cc lost_segments_test.cc mount_guard_test.cc quarantine_test.cc remount_test.cc
  DEPS cairn_store_testing
  TIMEOUT 400)
# Filters its own system calls: a program of its own.
cairn_test(store_syscall_test
  SOURCES syscall_faults.cc syscall_sweep_test.cc
  DEPS cairn_store_testing
  TIMEOUT 900)
# Replaces operator new: a program of its own.
cairn_test(store_write_lock_test
  SOURCES write_lock_test.cc
  DEPS cairn_store_testing)
