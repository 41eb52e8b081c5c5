# File handles, overlayfs, unmounting, and the manual's NFS and Samba recipes.
# Only handles_test.py needs no outside program. The two patterns divide the files by their first letter.
cairn_python_test(export_handles_test __main__.py ARGS $<TARGET_FILE_DIR:cairn> -k "h*" TIMEOUT 600 LABELS cluster fuse)
cairn_python_test(export_test __main__.py ARGS $<TARGET_FILE_DIR:cairn> -k "[!h]*" TIMEOUT 600 LABELS cluster fuse)
