# A chunkserver's part in relayed writes, without sockets or disks (relay_gate.h).
cairn_library(cairn_chunkserver_relay
  SOURCES forwarder.cc payload_inbox.cc relay_gate.cc
  DEPS cairn_wire cairn_daemon cairn_common)
