cairn_library(cairn_power_testing
  SOURCES forgetful_disk.cc
  DEPS cairn_common)
cairn_test(power_disk_test
  SOURCES forgetful_disk_test.cc
  DEPS cairn_power_testing)
cairn_pytest(power_crash_rules_test test_crash_rules.py)
cairn_pytest(power_crashes_test test_crashes.py TIMEOUT 900 LABELS cluster fuse)
cairn_pytest(power_remounts_test test_remounts.py TIMEOUT 600 LABELS cluster fuse)
cairn_pytest(power_rollbacks_test test_rollbacks.py TIMEOUT 900 LABELS cluster fuse)
cairn_pytest(power_site_test test_power_site.py TIMEOUT 300 LABELS cluster fuse)
