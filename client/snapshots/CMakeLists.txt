cairn_library(cairn_stream_format
  SOURCES stream_blocks.cc stream_format.cc
  DEPS cairn_common cairn_proto fmt::fmt OpenSSL::Crypto PkgConfig::libzstd)
cairn_library(cairn_client_snapshots
  SOURCES content_diff.cc parallel.cc receiver.cc sender.cc volume_session.cc
  DEPS cairn_client_base cairn_stream_format)
