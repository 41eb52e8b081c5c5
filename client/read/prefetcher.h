// Reads ahead of sequential readers of one file, and keeps those fetches until they are consumed, overwritten
// or idle. They outlive a read lease, and serve under the next if their chunk still has the same version.
//
// Thread-safety: guarded by the read lock. Adding or using a range needs the file lock too: a write between
// choosing the stamp and adding the range would otherwise leave stale bytes here.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "client/io/byte_budget.h"
#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/layout/file_shape.h"
#include "client/layout/layout_cache.h"
#include "client/layout/read_source.h"
#include "client/read/fetcher.h"
#include "client/read/read_ahead.h"
#include "client/read/read_cache.h"
#include "client/write/write_events.h"
#include "client/write/write_view.h"

namespace cairn::client {

class Prefetcher final : public ChangeListener {
 public:
  Prefetcher(const FileDataOptions& options, DataCounters& counters, ByteBudget& clean_budget,
             ReadMonitor& read_monitor, const FileShape& shape, LayoutCache& layout, Fetcher& fetcher);

  // Notes a read, and returns the range to pass to Prefetch.
  ReadAhead::Range OnRead(uint64_t offset, uint64_t length) CAIRN_REQUIRES(FileRole::kLock)
      CAIRN_EXCLUDES(ReadRole::kLock);
  bool Overlaps(uint64_t offset, uint64_t end) CAIRN_EXCLUDES(ReadRole::kLock);
  void Prefetch(ReadAhead::Range range, const WriteView& view) CAIRN_REQUIRES(FileRole::kLock)
      CAIRN_EXCLUDES(ReadRole::kLock);
  // Adds parts for a gap in chunk `index`, from prefetched ranges or new fetches. `out` starts at offset
  // `base` of the chunk.
  void PlanGap(uint64_t index, const ReadSource& source, Gap gap, uint64_t base, std::span<std::byte> out,
               std::vector<ReadPart>* parts) CAIRN_REQUIRES(FileRole::kLock) CAIRN_REQUIRES(ReadRole::kLock);
  void Consume(uint64_t offset, uint64_t length) CAIRN_EXCLUDES(ReadRole::kLock);
  void OnChanged(uint64_t offset, uint64_t end) override CAIRN_EXCLUDES(ReadRole::kLock);
  void OnAllChanged() override CAIRN_EXCLUDES(ReadRole::kLock);
  void OnLeaseEnded() CAIRN_EXCLUDES(ReadRole::kLock);

 private:
  // The range at that offset of the file. Drops one that is of another version than `source`.
  ReadCache<FetchRef>::Range* FindCurrent(uint64_t offset, const ReadSource& source)
      CAIRN_REQUIRES(ReadRole::kLock);
  void ArmCacheExpiry() CAIRN_REQUIRES(ReadRole::kLock);
  void ExpireCache() CAIRN_EXCLUDES(ReadRole::kLock);

  const FileDataOptions& options_;
  DataCounters& counters_;
  ByteBudget& clean_budget_;
  ReadMonitor& read_monitor_;
  const FileShape& shape_;
  LayoutCache& layout_;
  Fetcher& fetcher_;

  ReadAhead read_ahead_ CAIRN_GUARDED_BY(ReadRole::kLock) = ReadAhead(options_.read_ahead_bytes);
  ReadCache<FetchRef> cache_ CAIRN_GUARDED_BY(ReadRole::kLock);
  uint64_t first_age_of_lease_ CAIRN_GUARDED_BY(ReadRole::kLock) = 0;  // in cache_
  bool cache_expiry_armed_ CAIRN_GUARDED_BY(ReadRole::kLock) = false;
  int64_t last_read_ns_ CAIRN_GUARDED_BY(ReadRole::kLock) = 0;
};

}  // namespace cairn::client
