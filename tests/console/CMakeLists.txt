cairn_test(console_test SCOPED
  SOURCES api_test.cc connections_test.cc history_test.cc http_test.cc logins_test.cc
  DEPS cairn_master_fakes cairn_master cairn_client_frames nlohmann_json::nlohmann_json)
