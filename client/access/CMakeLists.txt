# Shows capabilities to chunkservers, and keeps them fresh (capability_transport.h).
cairn_library(cairn_client_access
  SOURCES capability_cache.cc capability_transport.cc
  DEPS cairn_client_io cairn_wire cairn_common)
