add_test(NAME lint_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint_test.py)
set_tests_properties(lint_test PROPERTIES TIMEOUT 300)
