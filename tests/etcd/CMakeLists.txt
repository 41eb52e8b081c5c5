# The etcd client by itself and against real etcd. tests/masters/tls_test.py covers TLS.
cairn_test(etcd_client_test SOURCES etcd_client_test.cc etcd_options_test.cc member_choice_test.cc DEPS cairn_etcd cairn_model_kv)
