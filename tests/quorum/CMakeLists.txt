add_test(NAME quorum_read_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/read_test.py $<TARGET_FILE_DIR:cairn>)
set_tests_properties(quorum_read_test PROPERTIES TIMEOUT 300 SKIP_RETURN_CODE 77 LABELS cluster)
