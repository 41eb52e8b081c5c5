# One binary, run on a local file system (which proves the suite) and on a mount of a local cluster.
add_executable(posix_test
  main.cc posix_test.cc acl_test.cc access_test.cc copy_range_test.cc data_test.cc directory_test.cc fallocate_test.cc
  lock_test.cc mapping_test.cc name_test.cc open_test.cc ownership_test.cc path_error_test.cc read_only_test.cc rename_test.cc
  special_test.cc time_test.cc xattr_test.cc)
target_link_libraries(posix_test PRIVATE cairn_flags cairn_cluster_harness GTest::gtest Threads::Threads)
set_target_properties(posix_test PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
if(CAIRN_SANITIZE)
  target_link_libraries(posix_test PRIVATE $<TARGET_OBJECTS:cairn_sanitizer_reports>)
endif()
add_dependencies(posix_test cairn cairn-master cairn-chunkserver cairn-mount)
add_test(NAME posix_local_test COMMAND ${CMAKE_SOURCE_DIR}/tests/isolated $<TARGET_FILE:posix_test> --local)
add_test(NAME posix_cairn_test COMMAND ${CMAKE_SOURCE_DIR}/tests/isolated $<TARGET_FILE:posix_test> --cairn)
set_tests_properties(posix_local_test PROPERTIES TIMEOUT 300 LABELS posix)
set_tests_properties(posix_cairn_test PROPERTIES TIMEOUT 600 LABELS "posix;cluster;extra;fuse" SKIP_RETURN_CODE 77)

cairn_test(posix_model_test SOURCES model_test.cc DEPS cairn_cluster_harness TIMEOUT 400 LABELS "posix;cluster;fuse")
add_dependencies(posix_model_test cairn cairn-master cairn-chunkserver cairn-mount)

cairn_add_test(posix_write_behind_test TIMEOUT 600 LABELS posix cluster fuse
  COMMAND env CAIRN_MOUNT_OPTIONS=write_behind ${CMAKE_SOURCE_DIR}/tests/isolated $<TARGET_FILE:posix_test> --cairn)
set_tests_properties(posix_write_behind_test PROPERTIES SKIP_RETURN_CODE 77)
