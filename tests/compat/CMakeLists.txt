# Data of earlier releases, opened by this build. scripts/upgrade-test runs old and new side by side.
add_test(NAME compat_fixture_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/fixture_test.py $<TARGET_FILE:cairn>)
set_tests_properties(compat_fixture_test PROPERTIES TIMEOUT 400 SKIP_RETURN_CODE 77 LABELS "cluster;fuse")
cairn_pytest(compat_secure_fixture_test test_secure_fixture.py TIMEOUT 400 LABELS cluster fuse)
cairn_pytest(compat_storage_fixture_test test_storage_fixture.py TIMEOUT 400 LABELS cluster fuse)
cairn_pytest(compat_tails_fixture_test test_tails_fixture.py TIMEOUT 400 LABELS cluster fuse)
