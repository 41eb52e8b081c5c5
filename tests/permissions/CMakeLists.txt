# Capabilities and user namespaces against a local directory. The long form: tests/with-harness python3 tests/permissions --rounds 10
cairn_python_test(permissions_test __main__.py ARGS $<TARGET_FILE:cairn> TIMEOUT 600 LABELS posix cluster fuse)
