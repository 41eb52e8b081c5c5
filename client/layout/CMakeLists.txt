# One file's lease, size and chunk places (layout_cache.h).
cairn_library(cairn_client_layout
  SOURCES layout_cache.cc lease_state.cc
  DEPS cairn_client_io)
