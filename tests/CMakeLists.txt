cairn_test_library(cairn_family_main SOURCES support/family_main.cc DEPS GTest::gtest)

# Tests mirror the sources: tests/common tests common/, and so on. Each folder lists its own.
foreach(folder unity canaries sanitizers structure common copy power locks replication wire net metrics store chunkserver state master replicated_log health recovery client client/data fake_client fuse cli console sim cluster relay accidents compat etcd masters machines site security tenants snapshots faults coreutils lint scripts docs posix permissions programs export packages coherence appends records transactions feed quorum compression library python s3 kubernetes cold disks daily hosts scale bench fuzz schedule)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
foreach(target posix_test cairn_cluster_harness cairn_coherence_worker cairn_fake_client cairn_store_testing
               cairn_model_kv cairn_power_testing cairn-sim meta_store_writer)
  cairn_test_code(${target})
endforeach()
