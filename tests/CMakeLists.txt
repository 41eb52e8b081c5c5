# Tests mirror the sources: tests/common tests common/, and so on. Each folder lists its own.
foreach(folder unity canaries sanitizers structure common copy power locks replication wire net metrics store chunkserver state master replicated_log health recovery client client/data fake_client fuse cli console sim cluster relay accidents compat etcd masters security tenants snapshots coreutils lint docs posix permissions programs export packages coherence appends records transactions feed quorum compression library python bench fuzz)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
