# The interface, transactions and the in-memory store: all that the state machine needs.
cairn_library(cairn_meta_txn
  SOURCES change_codec.cc memory_store.cc meta_store.cc meta_txn.cc read_cache.cc
  DEPS cairn_common)

# The store on disk. RocksDB's headers are included in its .cc files only.
cairn_library(cairn_meta_store
  SOURCES rocksdb_full_disk.cc rocksdb_integrity.cc rocksdb_log_space.cc rocksdb_open.cc rocksdb_peek.cc rocksdb_store.cc
  DEPS cairn_daemon cairn_meta_txn)
target_link_libraries(cairn_meta_store PRIVATE cairn_rocksdb_env cairn_rocksdb)
