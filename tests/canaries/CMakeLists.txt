# Only that the registry still fits the sources; scripts/canaries without --check builds and runs it.
add_test(NAME canary_edits_test COMMAND ${CMAKE_SOURCE_DIR}/scripts/canaries --check)
