# Whom a chunkserver serves when security is enforced (access_gate.h).
cairn_library(cairn_chunkserver_access
  SOURCES access_gate.cc access_policy.cc
  DEPS cairn_security cairn_net cairn_wire cairn_proto cairn_common)
