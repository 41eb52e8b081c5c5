# The functions that declare tests (docs/development/testing.md).
include(${CMAKE_SOURCE_DIR}/tests/schedule/guarantees.cmake)

# cairn_test_library(NAME SOURCES a.cc ... DEPS lib ...): fakes and fixtures that several tests share.
function(cairn_test_library name)
  cairn_library(${name} ${ARGN})
  cairn_test_code(${name})
endfunction()

# Replaces each *_test.cc in the list by a copy that has a namespace of its own.
function(cairn_scope_sources list)
  set(script ${CMAKE_SOURCE_DIR}/cmake/ScopeTestSource.cmake)
  set(scoped)
  foreach(source ${${list}})
    if(CMAKE_UNITY_BUILD AND source MATCHES "_test\\.cc$")
      get_filename_component(original ${source} ABSOLUTE)
      file(RELATIVE_PATH original ${CMAKE_SOURCE_DIR} ${original})
      set(source ${CMAKE_BINARY_DIR}/scoped/${original})
      add_custom_command(OUTPUT ${source} DEPENDS ${CMAKE_SOURCE_DIR}/${original} ${script}
        COMMAND ${CMAKE_COMMAND} -D SOURCE=${original} -D OUTPUT=${source} -P ${script}
        WORKING_DIRECTORY ${CMAKE_SOURCE_DIR} VERBATIM)
    endif()
    list(APPEND scoped ${source})
  endforeach()
  set(${list} ${scoped} PARENT_SCOPE)
endfunction()

function(cairn_gtest_program name)
  cairn_binary(${name} ${ARGN})
  target_link_libraries(${name} PRIVATE GTest::gtest GTest::gmock)
  cairn_test_code(${name})
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  if(CAIRN_SANITIZE)
    target_link_libraries(${name} PRIVATE $<TARGET_OBJECTS:cairn_sanitizer_reports>)
  endif()
endfunction()

# cairn_add_test(NAME COMMAND word ... [TIMEOUT seconds] [LABELS label ...])
function(cairn_add_test name)
  cmake_parse_arguments(ARG "" "TIMEOUT" "COMMAND;LABELS" ${ARGN})
  if(NOT ARG_TIMEOUT)
    set(ARG_TIMEOUT 300)
  endif()
  if(cluster IN_LIST ARG_LABELS AND NOT name IN_LIST CAIRN_GUARANTEE_TESTS)
    list(APPEND ARG_LABELS extra)
  endif()
  add_test(NAME ${name} COMMAND ${ARG_COMMAND})
  set_tests_properties(${name} PROPERTIES TIMEOUT ${ARG_TIMEOUT} LABELS "${ARG_LABELS}")
endfunction()

# Makes the test a link to the program. Called by that name, the program runs only the cases of the given sources.
function(cairn_link_test test program)
  set(link ${CMAKE_BINARY_DIR}/tests/${test})
  add_custom_command(OUTPUT ${link} COMMAND ln -sf ${program} ${link} VERBATIM)
  add_custom_target(${test} ALL DEPENDS ${link})
  add_dependencies(${test} ${program})
  foreach(source ${ARGN})
    file(RELATIVE_PATH source ${CMAKE_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/${source})
    set_property(TARGET cairn_family_main APPEND_STRING PROPERTY CAIRN_TEST_FILES "${source} ${test} ")
  endforeach()
endfunction()

# cairn_compile_together(PROGRAM TEST ...): these cairn_tests, which are declared later, become links to one program,
# so that their headers are compiled once. They are SCOPED, and the names of their suites must differ.
function(cairn_compile_together program)
  foreach(test ${ARGN})
    set(program_of_${test} ${program} PARENT_SCOPE)
  endforeach()
  cmake_language(EVAL CODE "cmake_language(DEFER CALL cairn_shared_program ${program})")
endfunction()

function(cairn_shared_program program)
  get_property(sources GLOBAL PROPERTY ${program}_SOURCES)
  get_property(deps GLOBAL PROPERTY ${program}_DEPS)
  cairn_scope_sources(sources)
  cairn_gtest_program(${program} SOURCES ${sources} DEPS ${deps} cairn_family_main)
endfunction()

# cairn_test(NAME [SCOPED] SOURCES a.cc ... DEPS lib ... [TIMEOUT seconds] [LABELS label ...])
# One GoogleTest binary, registered with ctest as one test (run it with --gtest_filter for a single case).
# SCOPED: its *_test.cc files may use the same names for different things.
function(cairn_test name)
  cmake_parse_arguments(ARG "SCOPED" "TIMEOUT" "SOURCES;DEPS;LABELS" ${ARGN})
  set(program "${program_of_${name}}")
  if(program)
    cairn_link_test(${name} ${program} ${ARG_SOURCES})
    list(TRANSFORM ARG_SOURCES PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/)
    set_property(GLOBAL APPEND PROPERTY ${program}_SOURCES ${ARG_SOURCES})
    set_property(GLOBAL APPEND PROPERTY ${program}_DEPS ${ARG_DEPS})
  else()
    if(ARG_SCOPED)
      cairn_scope_sources(ARG_SOURCES)
    endif()
    cairn_gtest_program(${name} SOURCES ${ARG_SOURCES} DEPS ${ARG_DEPS} GTest::gtest_main)
  endif()
  cairn_add_test(${name} COMMAND ${CMAKE_SOURCE_DIR}/tests/isolated ${CMAKE_BINARY_DIR}/tests/${name}
                 TIMEOUT ${ARG_TIMEOUT} LABELS ${ARG_LABELS})
endfunction()

# cairn_test_family(FAMILY NAMES name ... DEPS lib ... [TIMEOUT seconds] [LABELS label ...])
# Tests of Cairn's programs that are compiled together, into FAMILY_tests, and run separately:
# each NAME_test.cc is the test FAMILY_NAME_test, which is a link to that binary.
function(cairn_test_family family)
  cmake_parse_arguments(ARG "" "TIMEOUT" "NAMES;DEPS;LABELS" ${ARGN})
  list(TRANSFORM ARG_NAMES APPEND _test.cc OUTPUT_VARIABLE sources)
  cairn_scope_sources(sources)
  cairn_gtest_program(${family}_tests SOURCES ${sources} DEPS ${ARG_DEPS} cairn_family_main)
  foreach(name ${ARG_NAMES})
    set(test ${family}_${name}_test)
    cairn_link_test(${test} ${family}_tests ${name}_test.cc)
    add_dependencies(${test} cairn cairn-master cairn-chunkserver cairn-mount)
    cairn_add_test(${test} COMMAND ${CMAKE_SOURCE_DIR}/tests/isolated ${CMAKE_BINARY_DIR}/tests/${test}
                   TIMEOUT ${ARG_TIMEOUT} LABELS ${ARG_LABELS})
  endforeach()
endfunction()

# cairn_pytest(NAME test_file.py [TIMEOUT seconds] [LABELS label ...])
# A case that hangs for half of the time limit shows its stack and the daemons' logs, which are gone when ctest ends it.
function(cairn_pytest name file)
  cmake_parse_arguments(ARG "" "TIMEOUT" "LABELS" ${ARGN})
  if(NOT ARG_TIMEOUT)
    set(ARG_TIMEOUT 300)
  endif()
  math(EXPR hung "${ARG_TIMEOUT} / 2")
  cairn_add_test(${name} TIMEOUT ${ARG_TIMEOUT} LABELS ${ARG_LABELS}
    COMMAND ${CMAKE_SOURCE_DIR}/tests/run-pytest ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} ${CMAKE_CURRENT_SOURCE_DIR}/${file}
            -o faulthandler_timeout=${hung})
endfunction()

# cairn_python_test(NAME file_test.py [ARGS word ...] [TIMEOUT seconds] [LABELS label ...])
# A program that uses tests/harness. Without ARGS, its argument is the directory of Cairn's programs.
function(cairn_python_test name file)
  cmake_parse_arguments(ARG "" "TIMEOUT" "ARGS;LABELS" ${ARGN})
  if(NOT ARG_ARGS)
    set(ARG_ARGS ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
  endif()
  get_filename_component(file ${file} ABSOLUTE)
  cairn_add_test(${name} COMMAND ${CMAKE_SOURCE_DIR}/tests/with-harness ${file} ${ARG_ARGS}
                 TIMEOUT ${ARG_TIMEOUT} LABELS ${ARG_LABELS})
  set_tests_properties(${name} PROPERTIES SKIP_RETURN_CODE 77)
endfunction()

# A library from NAME.cc that a test preloads into a server. scripts/test-programs builds all of them with the servers.
add_custom_target(preloads)
function(cairn_preload name)
  add_library(${name} MODULE ${name}.cc)
  set_target_properties(${name} PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
  add_dependencies(preloads ${name})
endfunction()
