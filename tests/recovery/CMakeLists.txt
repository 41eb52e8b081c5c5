cairn_test(recovery_test
  SOURCES backup_folder_test.cc history_gate_test.cc mark_file_test.cc metadata_copies_test.cc seed_test.cc store_integrity_test.cc unknown_replicas_test.cc
  DEPS cairn_master cairn_chunkserver cairn_model_kv)
cairn_pytest(recovery_copies_test test_copies.py TIMEOUT 600 LABELS cluster fuse)
