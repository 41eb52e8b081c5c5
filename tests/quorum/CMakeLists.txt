cairn_python_test(quorum_read_test read_test.py TIMEOUT 300 LABELS cluster)
