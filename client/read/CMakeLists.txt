# Verified reads and read-ahead (file_reader.h).
cairn_library(cairn_client_read
  SOURCES extent_finder.cc fetcher.cc file_reader.cc files_ahead.cc local_reader.cc page_store.cc paged_reader.cc prefetcher.cc
          read_ahead.cc read_deadline.cc replica_ranker.cc small_reader.cc timed_reads.cc
          chunk_sources.cc quorum_reader.cc range_digester.cc replica_tally.cc
  DEPS cairn_client_write)
