# Named like the coherence tests, so that scripts/test-on-kernel runs it.
cairn_python_test(coherence_appends_test appends_test.py TIMEOUT 400 LABELS cluster fuse)
cairn_python_test(appends_dead_mount_test dead_mount_test.py TIMEOUT 400 LABELS cluster fuse)
