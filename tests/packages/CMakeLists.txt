# The Debian packages as cpack makes them of this build, installed in a root of their own.
cairn_test(packages_test SOURCES packages_test.cc DEPS cairn_cluster_harness TIMEOUT 900 LABELS "packages;cluster;fuse")
add_dependencies(packages_test cairn cairn-master cairn-chunkserver cairn-mount cairn_shared)  # scripts/test-programs adds `pages`
target_compile_definitions(packages_test PRIVATE CAIRN_BINARY_DIR="${CMAKE_BINARY_DIR}" CAIRN_SOURCE_DIR="${CMAKE_SOURCE_DIR}")
cairn_pytest(packages_boot_order_test test_boot_order.py TIMEOUT 300 LABELS packages)
