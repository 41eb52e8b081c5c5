// The calls that go upwards: from a stage to the write pipeline, and from the pipeline to the read cache.
//
// Thread-safety: both interfaces are called with the file lock held.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "client/io/monitor.h"
#include "client/write/chunk_state.h"

namespace cairn::client {

// Callbacks of FlushThen with their results. The destructor runs them, so declare it before the lock.
struct EndedFlushes {
  ~EndedFlushes() {
    for (const auto& [done, reached] : all) done(reached);
  }
  std::vector<std::pair<std::function<void(bool)>, bool>> all;
};

class WriteEvents {
 public:
  virtual ~WriteEvents() = default;
  // The master opened the chunk for writing, or answered something else that its mutations waited for.
  virtual void OnOpened(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock) = 0;
  // Something happened to the chunk's ChunkWriter.
  virtual void Settle(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock) = 0;
  // As Settle. True: the caller must wake the waiters once it has released the lock.
  virtual bool OnMutationAnswered(ChunkState& chunk, EndedFlushes* ended) CAIRN_REQUIRES(FileRole::kLock) = 0;
  // As in LossDetector.
  virtual void OnWriterEnds(const ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock) = 0;
  virtual Status OnSynced() CAIRN_REQUIRES(FileRole::kLock) = 0;
  virtual void OnTick(EndedFlushes* ended) CAIRN_REQUIRES(FileRole::kLock) = 0;
};

// Told before the file lock is released, so that no read finds older bytes after a change.
class ChangeListener {
 public:
  virtual ~ChangeListener() = default;
  // Bytes [offset, end) of the file.
  virtual void OnChanged(uint64_t offset, uint64_t end) = 0;
  virtual void OnAllChanged() = 0;
};

}  // namespace cairn::client
