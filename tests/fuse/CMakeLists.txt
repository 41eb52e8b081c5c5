cairn_test(fuse_unit_test SOURCES append_calls_test.cc device_turns_test.cc id_map_test.cc kernel_sizes_test.cc loss_marks_test.cc path_cache_test.cc shared_mappings_test.cc unit_test.cc DEPS cairn_fuse)
# Through the real kernel; skipped where /dev/fuse is not accessible.
cairn_test(fuse_posix_test SOURCES ids_test.cc posix_test.cc mounted_test.cc DEPS cairn_fuse cairn_fake_client LABELS fuse)
cairn_test(fuse_mount_test SOURCES mount_test.cc mounted_test.cc waiting_test.cc DEPS cairn_fuse cairn_fake_client LABELS fuse)
cairn_pytest(fuse_restart_test test_restart.py TIMEOUT 600 LABELS cluster fuse sampled)
cairn_pytest(fuse_losses_test test_losses.py TIMEOUT 600 LABELS cluster fuse)
cairn_pytest(fuse_daemon_test test_daemon.py TIMEOUT 300 LABELS cluster fuse)
