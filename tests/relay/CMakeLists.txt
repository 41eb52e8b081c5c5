# Both sides of relayed writes: client/relay and chunkserver/relay.
cairn_test(relay_test
  SOURCES lane_payload_test.cc relay_gate_test.cc relay_network.cc relay_sender_test.cc
  DEPS cairn_client_relay cairn_chunkserver_relay)
cairn_test(relayed_file_test
  SOURCES relayed_file_test.cc
  DEPS cairn_client_data_fakes cairn_chunkserver_fakes cairn_client_data cairn_chunkserver cairn_memory_store)
cairn_test(cluster_relay_link_test SOURCES relay_link_test.cc DEPS cairn_cluster_harness TIMEOUT 300 LABELS cluster)
add_dependencies(cluster_relay_link_test cairn cairn-master cairn-chunkserver cairn-mount)
