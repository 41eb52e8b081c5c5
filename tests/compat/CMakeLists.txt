# Data of the first release, opened by this build. scripts/upgrade-test runs the two side by side.
add_test(NAME compat_fixture_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/fixture_test.py $<TARGET_FILE:cairn>)
set_tests_properties(compat_fixture_test PROPERTIES TIMEOUT 400 SKIP_RETURN_CODE 77 LABELS "cluster;fuse" RUN_SERIAL TRUE)
