cairn_test(console_test NO_UNITY
  SOURCES api_test.cc connections_test.cc history_test.cc http_test.cc logins_test.cc ../master/fake_replicas.cc ../master/fakes.cc
  DEPS cairn_master cairn_client_frames nlohmann_json::nlohmann_json)
