# How mounts, chunkservers and the CLI get, keep and renew their certificates.
cairn_library(cairn_identity
  SOURCES held_identity.cc join.cc join_client.cc keyring.cc local_identity.cc machine.cc store.cc token.cc
  DEPS cairn_discovery cairn_net cairn_security cairn_proto cairn_daemon cairn_common nlohmann_json::nlohmann_json OpenSSL::Crypto)
cairn_cold_code(cairn_identity)
