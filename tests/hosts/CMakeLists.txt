cairn_pytest(hosts_bound_files_test test_bound_files.py TIMEOUT 600 LABELS cluster fuse)
cairn_pytest(hosts_names_test test_names.py TIMEOUT 900 LABELS cluster fuse)
cairn_pytest(hosts_times_test test_times.py TIMEOUT 600 LABELS cluster fuse)
