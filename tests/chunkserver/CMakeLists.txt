add_library(cairn_memory_store STATIC memory_store.cc)
target_link_libraries(cairn_memory_store PUBLIC cairn_flags cairn_replication cairn_wire OpenSSL::Crypto)

cairn_test_library(cairn_chunkserver_fakes SOURCES data_node.cc fake_master.cc DEPS cairn_memory_store cairn_chunkserver GTest::gtest)

cairn_test(chunkserver_test SCOPED
  SOURCES copy_pace_test.cc data_plane_test.cc disk_balancer_test.cc disk_drain_test.cc disk_queue_test.cc disk_set_test.cc fuzz_test.cc memory_store_test.cc reclaimer_test.cc scrub_pace_test.cc stage_test.cc worker_test.cc
  DEPS cairn_chunkserver_fakes cairn_memory_store cairn_chunkserver)

cairn_test(chunkserver_control_test SCOPED
  SOURCES control_test.cc sync_test.cc
  DEPS cairn_chunkserver_fakes cairn_memory_store cairn_chunkserver cairn_chunk_store)

cairn_test(chunkserver_disk_faults_test
  SOURCES disk_faults_test.cc many_cores_test.cc
  DEPS cairn_chunkserver_fakes cairn_memory_store cairn_chunkserver cairn_chunk_store)

cairn_python_test(chunkserver_loading_test loading_test.py LABELS cluster)
