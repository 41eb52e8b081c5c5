// The write state of a file's chunks, by index. Every chunk with a known place has an entry, which makes tens
// of thousands for a disk image, so frequent operations use the indexes and sums kept here and never walk
// the table. References hold until the file lock is released.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/layout/layout_cache.h"
#include "client/write/chunk_state.h"
#include "common/net/buffer_pool.h"

namespace cairn::client {

class ChunkTable {
 public:
  ChunkTable(net::BufferPool* pool, DataCounters& counters, LayoutCache& layout)
      : pool_(pool), counters_(counters), layout_(layout) {}

  ChunkState& Ensure(uint64_t index) CAIRN_REQUIRES(FileRole::kLock);
  // Null if absent.
  ChunkState* Find(uint64_t index);
  ChunkState* FindById(ChunkId chunk) CAIRN_REQUIRES(FileRole::kLock);
  // Erases their places too. Precondition: their buffered data was dropped.
  void EraseFrom(uint64_t index) CAIRN_REQUIRES(FileRole::kLock);
  ChunkState& at(uint64_t index);
  auto begin() { return chunks_.begin(); }
  auto end() { return chunks_.end(); }
  auto lower_bound(uint64_t index) { return chunks_.lower_bound(index); }

  // Brings the indexes up to date. Call it after changing a chunk's dirty data, log, writer or flags, but not
  // while iterating over an index that this may change.
  void Update(ChunkState& chunk);
  // Chunks with dirty data or a log.
  const std::set<uint64_t>& active() const { return active_; }
  // Chunks with dirty data, or with mutations that the send window has not seen.
  const std::set<uint64_t>& buffered() const { return buffered_; }
  // Chunks with a writer.
  const std::set<uint64_t>& open() const { return open_; }
  // Chunks that keep confirmed bytes for a member behind the quorum.
  const std::set<uint64_t>& retaining() const { return retaining_; }
  const std::set<uint64_t>& failed() const { return failed_; }
  // The chunks with the oldest mutation that is unconfirmed, and that waits for the window; or null.
  ChunkState* OldestUnconfirmed() {
    return unconfirmed_.empty() ? nullptr : &at(unconfirmed_.begin()->second);
  }
  ChunkState* OldestBlocked() { return blocked_.empty() ? nullptr : &at(blocked_.begin()->second); }
  bool any_blocked() const { return !blocked_.empty(); }
  bool BlockedBefore(uint64_t number) const { return !blocked_.empty() && blocked_.begin()->first < number; }
  size_t unconfirmed_chunks() const { return unconfirmed_.size(); }
  // Dirty extents and unconfirmed mutations.
  size_t pieces() const { return pieces_; }

  // Chunks that are not known to be on the disks of their write quorum.
  const std::set<uint64_t>& unsynced() const { return unsynced_; }
  void MarkUnsynced(const ChunkState& chunk) { unsynced_.insert(chunk.index); }
  void PruneUnsynced();
  // Whether every change was handed to a writer. Looks at the unconfirmed chunks.
  bool AllSubmitted();
  // Whether a quorum has confirmed everything in every chunk.
  bool AllClean() const { return buffered_.empty() && unconfirmed_.empty(); }
  // Whether a quorum has confirmed the file's mutations up to `number`.
  bool DoneThrough(uint64_t number) const {
    return unconfirmed_.empty() || unconfirmed_.begin()->first > number;
  }
  // Whether a quorum has confirmed the chunk's mutations up to `number`.
  bool NumberDone(uint64_t index, uint64_t number) const;
  // These two are described in FileData.
  int64_t AllocatedChange();
  std::vector<ChunkPlace> SealedLayout() const;

 private:
  using ByNumber = std::set<std::pair<uint64_t, uint64_t>>;  // of a mutation, and the chunk's index

  ChunkState& Visit(ChunkState& chunk);

  net::BufferPool* const pool_;
  DataCounters& counters_;
  LayoutCache& layout_;

  std::map<uint64_t, ChunkState> chunks_;
  // A direct-mapped cache of chunks_, in which a large file's lookup misses the processor's caches at each
  // level.
  std::vector<ChunkState*> shortcuts_;
  std::set<uint64_t> active_, buffered_, open_, retaining_, failed_, unsynced_;
  ByNumber unconfirmed_, blocked_;
  size_t pieces_ = 0;
  int64_t allocated_change_ = 0;
  std::vector<ChunkState*> recount_;  // visited since allocated_change_ was computed
};

}  // namespace cairn::client
