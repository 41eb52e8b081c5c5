cairn_python_test(feed_watch_test watch_test.py TIMEOUT 300 LABELS cluster)
