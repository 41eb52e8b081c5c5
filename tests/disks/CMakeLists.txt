# Its files are watched at fsync: a program of its own.
cairn_test(disk_move_power_test SOURCES move_power_test.cc DEPS cairn_store_testing cairn_power_testing cairn_chunkserver TIMEOUT 600)
foreach(name adoption classes changes drains model faults space)
  cairn_pytest(disks_${name}_test test_disk_${name}.py TIMEOUT 1200 LABELS cluster fuse)
endforeach()
