# Copies that chunkservers make (parts_copy.h).
cairn_library(cairn_client_copy
  SOURCES copy_planner.cc copy_stager.cc parts_copy.cc
  DEPS cairn_client_read)
