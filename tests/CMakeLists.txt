# The headers that most tests include, compiled once.
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU AND NOT CAIRN_SANITIZE)
  file(CONFIGURE OUTPUT test_headers.cc CONTENT "int main() {}\n")
  cairn_binary(cairn_test_headers SOURCES ${CMAKE_CURRENT_BINARY_DIR}/test_headers.cc DEPS GTest::gmock)
  set_target_properties(cairn_test_headers PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
  cairn_test_code(cairn_test_headers)
  target_precompile_headers(cairn_test_headers PRIVATE
    <chrono> <condition_variable> <deque> <filesystem> <fstream> <future> <random> <span> <thread> <unordered_set>
    <gmock/gmock.h> <google/protobuf/map_field_inl.h> <google/protobuf/message.h> <nlohmann/json.hpp>)
endif()

cairn_test_library(cairn_family_main SOURCES support/family_main.cc DEPS GTest::gtest)

# Tests mirror the sources: tests/common tests common/, and so on. Each folder lists its own.
foreach(folder unity canaries sanitizers structure common copy power locks replication wire net metrics store chunkserver state master replicated_log health recovery client client/data fake_client fuse cli console sim cluster relay accidents compat etcd masters site security tenants snapshots coreutils lint scripts docs posix permissions programs export packages coherence appends records transactions feed quorum compression library python s3 cold bench fuzz schedule)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
foreach(target posix_test cairn_cluster_harness cairn_coherence_worker cairn_fake_client cairn_store_testing)
  cairn_test_code(${target})
endforeach()
