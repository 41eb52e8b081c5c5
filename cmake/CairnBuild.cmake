# Compiler settings and the helpers by which every target of Cairn is made.

set(CAIRN_SANITIZE "" CACHE STRING "Value for -fsanitize=, for example address,undefined")

# Most of a compilation is its headers, so the sources of a target are compiled in batches (docs/development/building.md).
# Names in unnamed namespaces must therefore differ within a target.
option(CMAKE_UNITY_BUILD "Compile the sources of a target in batches" ON)
set(CMAKE_UNITY_BUILD_BATCH_SIZE 68 CACHE STRING "Sources per batch; fewer make rebuilds faster and first builds slower")
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)  # there are none, and a source that is scanned cannot join a batch
string(REPLACE "-O3" "-O2" CMAKE_CXX_FLAGS_RELEASE "${CMAKE_CXX_FLAGS_RELEASE}")
add_compile_options(-ffile-prefix-map=${CMAKE_SOURCE_DIR}/=)
add_compile_options(-fno-semantic-interposition)  # position-independent code may still inline its own functions
add_compile_options(-fPIC)  # also in programs, so that they can share precompiled headers with libraries
add_compile_options($<$<CXX_COMPILER_ID:GNU>:--param=ggc-min-heapsize=1048576>)  # g++ collects no garbage below 1 GiB

# A GCC that was built for a glibc before 2.30 measures timed waits by the wall clock, so setting the time back would
# delay heartbeats and the renewal of leases. Only its headers decide that.
include(CheckCXXSymbolExists)
foreach(call COND_CLOCKWAIT MUTEX_CLOCKLOCK RWLOCK_CLOCKLOCK)
  check_cxx_symbol_exists(_GLIBCXX_USE_PTHREAD_${call} version CAIRN_HAS_${call})
  if(NOT CAIRN_HAS_${call})
    add_compile_definitions(_GLIBCXX_USE_PTHREAD_${call}=1)
  endif()
endforeach()

add_library(cairn_flags INTERFACE)
target_include_directories(cairn_flags INTERFACE ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR}/generated)
target_compile_options(cairn_flags INTERFACE
  -Wall -Wextra -Wpedantic -Wshadow -Wnon-virtual-dtor -Woverloaded-virtual -Wno-unused-parameter
  -Wno-missing-field-initializers -Wno-restrict -fno-omit-frame-pointer
  $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)  # it takes the sources of a batch for headers
target_compile_definitions(cairn_flags INTERFACE _GNU_SOURCE _FILE_OFFSET_BITS=64)
if(CAIRN_SANITIZE)
  target_compile_options(cairn_flags INTERFACE -fsanitize=${CAIRN_SANITIZE} -fno-sanitize-recover=all)
  target_link_options(cairn_flags INTERFACE -fsanitize=${CAIRN_SANITIZE})
  target_link_libraries(cairn_flags INTERFACE $<TARGET_OBJECTS:cairn_sanitizer_defaults>)
  # What no sanitizer sees: v[i] beyond the size but within the capacity, front() of nothing, the value of an empty optional.
  target_compile_definitions(cairn_flags INTERFACE _GLIBCXX_ASSERTIONS)
  if(CAIRN_SANITIZE MATCHES thread)
    # With gcc's macro, protobuf's headers add members to every map field, which the installed library lacks.
    target_compile_options(cairn_flags INTERFACE -U__SANITIZE_THREAD__)
    target_compile_definitions(cairn_flags INTERFACE CAIRN_THREAD_SANITIZER _GLIBCXX_TSAN=1)
  endif()
  if(CMAKE_BUILD_TYPE STREQUAL "Release")  # scripts/sanitize
    # Calls and traps in place of inlined checks and messages save a fifth of the compile time.
    target_compile_options(cairn_flags INTERFACE
      -g1 -Og --param=asan-instrumentation-with-call-threshold=0 -fsanitize-undefined-trap-on-error)
  endif()
endif()

find_program(CAIRN_CCACHE ccache)
if(CAIRN_CCACHE)
  # Objects do not depend on where the sources lie, so a second clone finds those of the first.
  set(CMAKE_CXX_COMPILER_LAUNCHER env CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_NOHASHDIR=1
                                  CCACHE_SLOPPINESS=pch_defines,time_macros ${CAIRN_CCACHE})
  if(CMAKE_CXX_COMPILER_ID STREQUAL GNU)
    # ccache guesses the compiler from its file name. Behind a script named c++ it allows for clang, whose precompiled
    # headers depend on their sources' times, so a second clone would compile everything again.
    list(INSERT CMAKE_CXX_COMPILER_LAUNCHER 1 CCACHE_COMPILERTYPE=gcc)
  endif()
endif()
find_program(CAIRN_MOLD mold)
if(CAIRN_MOLD)
  set(CMAKE_LINKER_TYPE MOLD)
endif()

# Ninja's own default ignores memory.
execute_process(COMMAND env -u CAIRN_JOBS bash ${CMAKE_SOURCE_DIR}/scripts/jobs OUTPUT_VARIABLE jobs
                OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
set_property(GLOBAL PROPERTY JOB_POOLS compilers=${jobs})
set(CMAKE_JOB_POOL_COMPILE compilers)

# cairn_library(NAME SOURCES a.cc ... DEPS lib ...)
function(cairn_library name)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPS" ${ARGN})
  add_library(${name} STATIC ${ARG_SOURCES})
  target_link_libraries(${name} PUBLIC cairn_flags ${ARG_DEPS})
  cairn_code_kind(${name} hot)
endfunction()

# cairn_binary(NAME SOURCES a.cc ... DEPS lib ...)
function(cairn_binary name)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPS" ${ARGN})
  add_executable(${name} ${ARG_SOURCES})
  target_link_libraries(${name} PRIVATE cairn_flags ${ARG_DEPS})
  cairn_code_kind(${name} hot)
endfunction()

# The same for a process that serves requests: with an allocator for many small objects from many threads (docs/development/building.md).
function(cairn_daemon name)
  cairn_binary(${name} ${ARGN})
  if(NOT CAIRN_SANITIZE)
    target_link_libraries(${name} PRIVATE PkgConfig::tcmalloc)
  endif()
endfunction()
