# Real programs with their data on a mount. scripts/install-packages test installs them; a missing one fails.
# CAIRN_LONG_TESTS=1 in the environment makes each of them work longer.
cairn_test_family(programs NAMES programs databases large_directory mount_helper systems
  DEPS cairn_cluster_harness TIMEOUT 900 LABELS programs cluster fuse)
target_compile_definitions(programs_tests PRIVATE CAIRN_SCRIPTS_DIR="${CMAKE_SOURCE_DIR}/scripts" CAIRN_SOURCE_DIR="${CMAKE_SOURCE_DIR}")
cairn_pytest(programs_lost_writes_test test_lost_writes.py TIMEOUT 900 LABELS programs cluster fuse)
