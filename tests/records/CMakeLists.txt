# records_test.cc is part of client_test.
cairn_python_test(record_commands_test commands_test.py TIMEOUT 600 LABELS cluster fuse)
