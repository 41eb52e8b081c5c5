cairn_test(copy_test SOURCES copier_test.cc file_copier_test.cc location_test.cc unsynced_files_test.cc
  DEPS cairn_cli cairn_client_base cairn_fake_client)

cairn_python_test(cp_test cp_test.py ARGS $<TARGET_FILE:cairn> TIMEOUT 400 LABELS cluster fuse)
cairn_pytest(sick_server_test test_sick_server.py TIMEOUT 400 LABELS cluster fuse)
cairn_pytest(rsync_test test_rsync.py TIMEOUT 900 LABELS cluster fuse)
cairn_pytest(rsync_flags_test test_rsync_flags.py TIMEOUT 1800 LABELS cluster fuse)
cairn_pytest(copy_differences_test test_differences.py TIMEOUT 1200 LABELS cluster fuse)
