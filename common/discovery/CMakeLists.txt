# How mounts, chunkservers and the CLI find the leading master.
cairn_library(cairn_discovery
  SOURCES leader_finder.cc master_probe.cc own_mount.cc
  DEPS cairn_net cairn_proto cairn_common)
