cairn_test(common_test SOURCES backoff_test.cc checksum_test.cc escape_test.cc status_test.cc ids_test.cc input_test.cc log_test.cc lru_test.cc peer_errors_test.cc rate_limiter_test.cc worker_pool_test.cc DEPS cairn_common cairn_json_names)
cairn_test(daemon_test SOURCES daemon_test.cc DEPS cairn_daemon)

cairn_test(command_pages_test SOURCES command_pages_test.cc flag_values_test.cc DEPS cairn_command_pages)
cairn_test(replace_file_test SOURCES replace_file_test.cc DEPS cairn_admin_token cairn_power_testing)
