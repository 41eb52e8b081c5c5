# The file commands against GNU's. The long form: tests/with-harness python3 tests/coreutils --cases 2000
cairn_python_test(coreutils_test __main__.py ARGS $<TARGET_FILE:cairn> TIMEOUT 400 LABELS cluster fuse)
