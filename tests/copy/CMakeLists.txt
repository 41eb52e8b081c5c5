cairn_test(copy_test SOURCES copier_test.cc file_copier_test.cc location_test.cc DEPS cairn_cli cairn_client_base)

add_test(NAME cp_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/cp_test.py $<TARGET_FILE:cairn>)
set_tests_properties(cp_test PROPERTIES TIMEOUT 400 SKIP_RETURN_CODE 77 LABELS "cluster;fuse")
cairn_pytest(rsync_test test_rsync.py TIMEOUT 900 LABELS cluster fuse)
cairn_pytest(rsync_flags_test test_rsync_flags.py TIMEOUT 1800 LABELS cluster fuse)
