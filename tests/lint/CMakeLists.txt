cairn_add_test(lint_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint_test.py)
