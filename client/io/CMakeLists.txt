# What the data path takes from the world: transport, executor, waiting, memory and the list of servers.
cairn_library(cairn_client_io
  SOURCES byte_budget.cc laggards.cc scheduler.cc server_caller.cc server_directory.cc server_trust.cc
          transport.cc waiter.cc
  DEPS cairn_client_base cairn_net cairn_replication cairn_wire cairn_daemon cairn_common Threads::Threads)
