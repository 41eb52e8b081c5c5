# Capabilities and user namespaces against a local directory. The long form: python3 tests/permissions --rounds 10
add_test(NAME permissions_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/__main__.py $<TARGET_FILE:cairn>)
set_tests_properties(permissions_test PROPERTIES TIMEOUT 600 SKIP_RETURN_CODE 77 LABELS "posix;cluster;fuse")
