// The write state of a file's chunks, by index, and two subsets that keep frequent scans short. Every chunk
// with a known place has an entry. References hold until the file lock is released.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "client/io/monitor.h"
#include "client/layout/layout_cache.h"
#include "client/write/chunk_state.h"
#include "common/net/buffer_pool.h"

namespace cairn::client {

class ChunkTable {
 public:
  ChunkTable(net::BufferPool* pool, LayoutCache& layout) : pool_(pool), layout_(layout) {}

  ChunkState& Ensure(uint64_t index) CAIRN_REQUIRES(FileRole::kLock);
  // Null if absent.
  ChunkState* Find(uint64_t index);
  ChunkState* FindById(ChunkId chunk) CAIRN_REQUIRES(FileRole::kLock);
  // Erases their places too. Precondition: their buffered data was dropped.
  void EraseFrom(uint64_t index) CAIRN_REQUIRES(FileRole::kLock);
  ChunkState& at(uint64_t index) { return chunks_.at(index); }
  auto begin() { return chunks_.begin(); }
  auto end() { return chunks_.end(); }
  auto lower_bound(uint64_t index) { return chunks_.lower_bound(index); }
  // Chunks with dirty data or a log.
  const std::set<uint64_t>& active() const { return active_; }
  void MarkActive(const ChunkState& chunk) { active_.insert(chunk.index); }
  void MarkIdle(const ChunkState& chunk) { active_.erase(chunk.index); }
  void MarkAllIdle() { active_.clear(); }
  // Chunks that have a writer or are not known to be on the disks of their write quorum.
  const std::map<uint64_t, ChunkState*>& unsynced() const { return unsynced_; }
  void MarkUnsynced(ChunkState& chunk) { unsynced_.emplace(chunk.index, &chunk); }
  void PruneUnsynced();
  // Whether a quorum has confirmed everything in every chunk.
  bool AllClean() const;
  // Whether a quorum has confirmed the chunk's mutations up to `number`.
  bool NumberDone(uint64_t index, uint64_t number) const;
  // These two are described in FileData.
  int64_t AllocatedChange() const;
  std::vector<ChunkPlace> SealedLayout() const;

 private:
  net::BufferPool* const pool_;
  LayoutCache& layout_;

  std::map<uint64_t, ChunkState> chunks_;
  std::set<uint64_t> active_;
  std::map<uint64_t, ChunkState*> unsynced_;
};

}  // namespace cairn::client
