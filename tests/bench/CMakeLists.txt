add_test(NAME skeleton_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/skeleton_test.py $<TARGET_FILE:skeleton>)
set_tests_properties(skeleton_test PROPERTIES TIMEOUT 300 SKIP_RETURN_CODE 77)
