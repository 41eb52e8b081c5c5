# Links nothing of Cairn but the shared library, as a program would. The script runs it on a cluster.
cairn_binary(c_api_test SOURCES files_test.cc primitives_test.cc process_test.cc
  DEPS cairn_shared GTest::gtest GTest::gmock GTest::gtest_main)
cairn_test_code(c_api_test)
set_target_properties(c_api_test PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

# Python cannot load a sanitized library. scripts/sanitize runs the release's script with a sanitized c_api_test.
if(NOT CAIRN_SANITIZE)
  add_dependencies(c_api_test cairn cairn-master cairn-chunkserver cairn-mount)
  cairn_python_test(library_test library_test.py ARGS $<TARGET_FILE:c_api_test> TIMEOUT 300 LABELS cluster)
endif()
