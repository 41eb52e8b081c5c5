# Mounts with -o write_behind.
cairn_pytest(behind_programs_test test_programs.py TIMEOUT 600 LABELS cluster fuse)
cairn_pytest(behind_accidents_test test_accidents.py TIMEOUT 600 LABELS cluster fuse)
