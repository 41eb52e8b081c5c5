add_test(NAME transactions_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/transactions_test.py $<TARGET_FILE_DIR:cairn>)
set_tests_properties(transactions_test PROPERTIES TIMEOUT 300 SKIP_RETURN_CODE 77 LABELS cluster)
