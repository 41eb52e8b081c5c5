add_test(NAME docs_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/docs_test.py)
cairn_pytest(docs_tutorial_test test_tutorial.py TIMEOUT 300 LABELS cluster fuse)
cairn_pytest(docs_operations_test test_operations.py TIMEOUT 900 LABELS cluster fuse)
cairn_pytest(docs_site_test test_site.py TIMEOUT 300)
