# records_test.cc is part of client_test.
add_test(NAME record_commands_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/commands_test.py $<TARGET_FILE_DIR:cairn>)
set_tests_properties(record_commands_test PROPERTIES TIMEOUT 600 SKIP_RETURN_CODE 77 LABELS "cluster;fuse")
