// Brings a chunk's write state in line with each place that arrives from the master, and cuts off bytes that
// a lost truncation left behind.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>

#include "client/io/monitor.h"
#include "client/layout/file_shape.h"
#include "client/layout/layout_cache.h"
#include "client/layout/lease_state.h"
#include "client/write/chunk_state.h"
#include "client/write/chunk_table.h"
#include "client/write/tail_keeper.h"
#include "client/write/write_buffer.h"
#include "client/write/write_ticker.h"

namespace cairn::client {

class PlaceTracker final : public LayoutCache::Listener {
 public:
  PlaceTracker(const FileShape& shape, const LeaseState& lease, LayoutCache& layout, ChunkTable& chunks,
               TailKeeper& tails, WriteTicker& ticker, WriteBuffer& buffer);

  // Call when the size is set, before places are installed.
  void OnWriteLease() CAIRN_REQUIRES(FileRole::kLock) {
    uncut_size_ = shape_.size() % shape_.chunk_bytes() == 0 ? 0 : shape_.size();
  }
  void OnShrunk() CAIRN_REQUIRES(FileRole::kLock) { uncut_size_ = 0; }
  // Before a chunk is truncated or zeroed it has to be known whether there is anything in it.
  Status PlaceForChange(uint64_t index) CAIRN_REQUIRES(FileRole::kLock);
  // Call before the file grows. Looks up the chunk in which the file ended when the lease was granted, so
  // that stale bytes beyond that end are truncated.
  Status KnowTail() CAIRN_REQUIRES(FileRole::kLock);

 private:
  bool HasWriter(uint64_t index) const override CAIRN_REQUIRES(FileRole::kLock);
  void BeforePlace(const ChunkPlace& place) override CAIRN_REQUIRES(FileRole::kLock);
  void OnHole(uint64_t index) override CAIRN_REQUIRES(FileRole::kLock);
  void Cut(ChunkState& chunk, const ChunkPlace& place) CAIRN_REQUIRES(FileRole::kLock);

  const FileShape& shape_;
  const LeaseState& lease_;
  LayoutCache& layout_;
  ChunkTable& chunks_;
  TailKeeper& tails_;
  WriteTicker& ticker_;
  WriteBuffer& buffer_;

  // The file size at the lease's grant, until it is known whether the last chunk is longer; then 0.
  uint64_t uncut_size_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
};

}  // namespace cairn::client
