cairn_test(net_test SCOPED
  SOURCES address_test.cc blocking_calls_test.cc buffer_pool_test.cc compression_test.cc data_client_test.cc event_loop_test.cc frame_connection_test.cc
          flow_control_test.cc lanes_test.cc message_socket_test.cc slow_readers_test.cc stream_test.cc test_names.cc zero_copy_test.cc
  DEPS cairn_net)
cairn_test(tls_test SOURCES tls_test.cc join_token_test.cc DEPS cairn_identity cairn_net)
