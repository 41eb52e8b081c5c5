# The file commands against GNU's. The long form: python3 tests/coreutils --cases 2000
add_test(NAME coreutils_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/__main__.py $<TARGET_FILE:cairn>)
set_tests_properties(coreutils_test PROPERTIES TIMEOUT 400 SKIP_RETURN_CODE 77 LABELS "cluster;fuse")
