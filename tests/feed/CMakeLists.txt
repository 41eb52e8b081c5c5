add_test(NAME feed_watch_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/watch_test.py $<TARGET_FILE_DIR:cairn>)
set_tests_properties(feed_watch_test PROPERTIES TIMEOUT 300 SKIP_RETURN_CODE 77 LABELS cluster)
