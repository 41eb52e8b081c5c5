add_test(NAME compression_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/compression_test.py $<TARGET_FILE_DIR:cairn>)
set_tests_properties(compression_test PROPERTIES TIMEOUT 300 SKIP_RETURN_CODE 77 LABELS cluster)
