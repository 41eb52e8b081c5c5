cairn_python_test(transactions_test transactions_test.py TIMEOUT 300 LABELS cluster)
