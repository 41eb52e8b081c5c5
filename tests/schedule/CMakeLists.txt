# CMake can set a test's properties only in the test's own folder. ctest can do it anywhere, and reads this folder last.
set_property(DIRECTORY PROPERTY TEST_INCLUDE_FILES ${CMAKE_CURRENT_SOURCE_DIR}/schedule.cmake)
