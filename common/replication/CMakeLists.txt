# The pure protocol core: no I/O, no threads, no clock. Client, chunkserver, master and simulator link these very objects.
cairn_library(cairn_replication
  SOURCES deletion.cc loss_advice.cc quorum.cc reader.cc recovery.cc replica.cc writer.cc
  DEPS cairn_common)

# A library of its own, because it needs SHA-256.
cairn_library(cairn_range_digest SOURCES range_digest.cc DEPS cairn_common OpenSSL::Crypto)
