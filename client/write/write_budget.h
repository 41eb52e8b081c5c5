// Counts the payload bytes that one file holds, and charges the unconfirmed ones to the budget of all files.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>

#include "client/io/byte_budget.h"
#include "client/io/monitor.h"
#include "client/write/chunk_state.h"

namespace cairn::client {

class WriteBudget {
 public:
  WriteBudget(ByteBudget& dirty_budget, FileMonitor& monitor)
      : dirty_budget_(dirty_budget), monitor_(monitor) {}

  // As ByteBudget::Acquire. Releases the lock meanwhile.
  Status Acquire(uint64_t bytes, int64_t timeout_ms) CAIRN_REQUIRES(FileRole::kLock);
  void Release(uint64_t bytes) CAIRN_REQUIRES(FileRole::kLock);
  // The file is stuck: its bytes must not take the room of files that make progress.
  void SetAside() CAIRN_REQUIRES(FileRole::kLock);
  void OnSubmitted(uint64_t bytes) CAIRN_REQUIRES(FileRole::kLock) { in_flight_bytes_ += bytes; }
  // A quorum has the log up to `seq`.
  void ConfirmThrough(MutationLog& log, uint64_t seq) CAIRN_REQUIRES(FileRole::kLock);
  // No member needs the log up to `seq` any more.
  void FreeThrough(MutationLog& log, uint64_t seq) CAIRN_REQUIRES(FileRole::kLock);
  // Drops the chunk's dirty data and log.
  void FreeAll(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  uint64_t dirty_bytes() const CAIRN_REQUIRES(FileRole::kLock) { return dirty_bytes_; }
  uint64_t in_flight_bytes() const CAIRN_REQUIRES(FileRole::kLock) { return in_flight_bytes_; }
  uint64_t retained_bytes() const CAIRN_REQUIRES(FileRole::kLock) { return retained_bytes_; }

 private:
  ByteBudget& dirty_budget_;
  FileMonitor& monitor_;

  uint64_t dirty_bytes_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;      // buffered or logged, not confirmed
  uint64_t aside_bytes_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;      // of these
  uint64_t in_flight_bytes_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;  // submitted, not confirmed
  uint64_t retained_bytes_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;   // confirmed, kept for slow members
};

}  // namespace cairn::client
