# The disk and the network behind master/replication/tail_ports.h.
cairn_library(cairn_master_tails SOURCES tail_connections.cc tail_file.cc tail_service.cc
  DEPS cairn_admin_token cairn_master_replication cairn_net)
