# Data of earlier releases, opened by this build. scripts/upgrade-test runs old and new side by side.
cairn_python_test(compat_fixture_test fixture_test.py ARGS $<TARGET_FILE:cairn> TIMEOUT 400 LABELS cluster fuse)
cairn_pytest(compat_secure_fixture_test test_secure_fixture.py TIMEOUT 400 LABELS cluster fuse)
cairn_pytest(compat_storage_fixture_test test_storage_fixture.py TIMEOUT 400 LABELS cluster fuse)
cairn_pytest(compat_tails_fixture_test test_tails_fixture.py TIMEOUT 400 LABELS cluster fuse)
cairn_pytest(compat_machines_fixture_test test_machines_fixture.py TIMEOUT 900 LABELS cluster fuse)
