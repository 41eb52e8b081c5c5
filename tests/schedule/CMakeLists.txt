# CMake can set a test's properties only in the test's own folder. ctest can do it anywhere, and reads this folder last.
set_property(DIRECTORY PROPERTY TEST_INCLUDE_FILES ${CMAKE_CURRENT_SOURCE_DIR}/schedule.cmake)
if(NOT CAIRN_SANITIZE)  # a sanitized build lacks some tests
  cairn_pytest(schedule_test test_schedule.py)
  set_tests_properties(schedule_test PROPERTIES ENVIRONMENT CAIRN_BIN_DIR=)  # always this build
endif()
