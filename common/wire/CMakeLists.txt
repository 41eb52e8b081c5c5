# Frames and messages of the data plane: bytes to values and back, nothing else.
cairn_library(cairn_wire
  SOURCES capabilities.cc compression.cc content_digest.cc frame.cc local_reads.cc messages.cc read_reply.cc relay.cc
  DEPS cairn_common PkgConfig::libzstd OpenSSL::Crypto)
