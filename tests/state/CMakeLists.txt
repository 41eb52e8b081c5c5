# Run by meta_store_test, which kills it.
cairn_binary(meta_store_writer SOURCES meta_store_writer.cc DEPS cairn_meta_store)
set_target_properties(meta_store_writer PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
cairn_test(meta_store_test
  SOURCES meta_store_test.cc rocksdb_store_test.cc
  DEPS cairn_meta_store cairn_rocksdb
  TIMEOUT 600)
add_dependencies(meta_store_test meta_store_writer)
cairn_test(state_test
  SOURCES attributes_test.cc chunk_test.cc clone_test.cc model_test.cc namespace_test.cc object_test.cc rename_test.cc rollback_test.cc session_test.cc shrink_test.cc spanning_append_test.cc trash_test.cc
  DEPS cairn_master_state cairn_meta_store
  TIMEOUT 600)
cairn_test(fsck_test
  SOURCES fsck_test.cc history_test.cc usage_test.cc
  DEPS cairn_master_state)
