# File handles, overlayfs, unmounting, and the manual's NFS and Samba recipes.
add_test(NAME export_test COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR} $<TARGET_FILE_DIR:cairn>)
set_tests_properties(export_test PROPERTIES TIMEOUT 600 SKIP_RETURN_CODE 77 LABELS "cluster;fuse")
