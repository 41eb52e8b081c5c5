# The format of erasure-coded chunks, without disks: for chunkservers, and for exports from quarantine.
cairn_library(cairn_stripes
  SOURCES erasure_code.cc fragment_reader.cc stripe_coding.cc stripe_format.cc stripe_reader.cc
  DEPS cairn_common cairn_proto cairn_wire OpenSSL::Crypto PkgConfig::isal PkgConfig::libzstd)
