cmake_minimum_required(VERSION 4.4)
include(cmake/CairnVersion.cmake)
project(cairn VERSION ${CAIRN_VERSION} LANGUAGES CXX)

if(CMAKE_CXX_COMPILER_ID STREQUAL GNU AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16)
  message(FATAL_ERROR "Cairn needs GCC 16 or later, but ${CMAKE_CXX_COMPILER} is ${CMAKE_CXX_COMPILER_VERSION}. "
                      "Put a newer one first in PATH or name it in CXX, and remove ${CMAKE_BINARY_DIR}.")
endif()

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)  # libcairn.so contains the static libraries
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()

list(APPEND CMAKE_MODULE_PATH ${CMAKE_SOURCE_DIR}/cmake)
include(CairnBuild)
include(CairnCodeKinds)
include(CairnDependencies)
include(CairnRuntime)
include(CairnTests)

enable_testing()

add_subdirectory(proto)
add_subdirectory(common)
add_subdirectory(master)
add_subdirectory(chunkserver)
add_subdirectory(client)
add_subdirectory(library)
add_subdirectory(fuse)
add_subdirectory(cli)
add_subdirectory(s3)
add_subdirectory(csi)
add_subdirectory(tests)
add_subdirectory(bench)

cairn_apply_code_kinds()
include(CairnPackages)
