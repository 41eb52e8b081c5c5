# The chunks of one disk. RocksDB is seen only by index*.cc and families.cc.
cairn_library(cairn_chunk_store
  SOURCES
    changes.cc chunk_entry.cc disk_files.cc extent_map.cc hot_extents.cc edit.cc evacuation.cc index.cc index_db.cc index_reads.cc local_maps.cc log_chunk_store.cc reads.cc reclaim.cc
    record.cc replay.cc segment_file.cc segment_log.cc segment_writer.cc spare_space.cc store_env.cc syncs.cc view_cache.cc
    defragmenter.cc file_system.cc lost_segments.cc quarantine.cc segment_list.cc families.cc shared_blocks.cc
    checkpointer.cc disk_space.cc reclaim_pace.cc reclaim_planner.cc record_writer.cc space_admission.cc store_directory.cc
  DEPS cairn_common cairn_net cairn_replication cairn_daemon)
target_link_libraries(cairn_chunk_store PRIVATE cairn_rocksdb_env cairn_rocksdb OpenSSL::Crypto)
