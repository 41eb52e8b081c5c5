# Write-behind, quorum writes and verified reads of one file (file_data.h).
cairn_library(cairn_client_data
  SOURCES file_data.cc server_sync.cc
  DEPS cairn_client_copy)
