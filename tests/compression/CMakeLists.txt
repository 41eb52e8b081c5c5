cairn_python_test(compression_test compression_test.py TIMEOUT 300 LABELS cluster)
