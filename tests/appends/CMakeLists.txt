# Named like the coherence tests, so that scripts/test-on-kernel runs it.
add_test(NAME coherence_appends_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/appends_test.py $<TARGET_FILE_DIR:cairn>)
set_tests_properties(coherence_appends_test PROPERTIES TIMEOUT 400 SKIP_RETURN_CODE 77 LABELS "cluster;fuse")
add_test(NAME appends_dead_mount_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/dead_mount_test.py $<TARGET_FILE_DIR:cairn>)
set_tests_properties(appends_dead_mount_test PROPERTIES TIMEOUT 400 SKIP_RETURN_CODE 77 LABELS "cluster;fuse")
