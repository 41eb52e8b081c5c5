// Counts the payload bytes that one file holds, and charges the unconfirmed ones to the budget of all files.
// Knows the share of the link that the file may use.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>

#include "client/io/byte_budget.h"
#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/write/chunk_state.h"
#include "client/write/chunk_table.h"
#include "client/write/shared_window.h"

namespace cairn::client {

class WriteBudget {
 public:
  // `shared` may be null.
  WriteBudget(const FileDataOptions& options, ByteBudget& dirty_budget, SharedWindow* shared,
              FileMonitor& monitor, ChunkTable& chunks)
      : options_(options), dirty_budget_(dirty_budget), shared_(shared), monitor_(monitor), chunks_(chunks) {}

  // The file's limits at the present rate.
  SharedWindow::Share share() const CAIRN_REQUIRES(FileRole::kLock);
  // The most that the file buffers at any rate: enough to keep sending while the caller fills the next
  // buffers, little enough that the memory stays in the processor's cache.
  uint64_t most_dirty_bytes() const { return 4 * options_.window_bytes; }
  // See FileData::Expedite.
  void set_expedited(bool expedited) CAIRN_REQUIRES(FileRole::kLock) { expedited_ = expedited; }
  // Of all files of the client; 0: not known.
  int64_t client_progress_ns() const { return shared_ == nullptr ? 0 : shared_->progress_ns(); }
  uint64_t client_retained_bytes() const { return shared_ == nullptr ? 0 : shared_->retained_bytes(); }
  uint64_t client_dirty_bytes() const { return dirty_budget_.used_bytes(); }

  // As ByteBudget::Acquire. May release the lock meanwhile.
  Status Acquire(uint64_t bytes, int64_t timeout_ms) CAIRN_REQUIRES(FileRole::kLock);
  void Overdraw(uint64_t bytes) CAIRN_REQUIRES(FileRole::kLock);
  void Release(uint64_t bytes) CAIRN_REQUIRES(FileRole::kLock);
  // The file is stuck: its bytes must not take the room of files that make progress.
  void SetAside() CAIRN_REQUIRES(FileRole::kLock);
  // Once confirmed, they count as `rated_bytes` towards the rate (net::RatedBytes).
  void OnSubmitted(uint64_t bytes, uint64_t rated_bytes) CAIRN_REQUIRES(FileRole::kLock);
  // A quorum has the log up to `seq`.
  void ConfirmThrough(ChunkState& chunk, uint64_t seq) CAIRN_REQUIRES(FileRole::kLock);
  // No member needs the log up to `seq` any more.
  void FreeThrough(ChunkState& chunk, uint64_t seq) CAIRN_REQUIRES(FileRole::kLock);
  // Drops the chunk's dirty data and log.
  void FreeAll(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  uint64_t dirty_bytes() const CAIRN_REQUIRES(FileRole::kLock) { return dirty_bytes_; }
  uint64_t in_flight_bytes() const CAIRN_REQUIRES(FileRole::kLock) { return in_flight_bytes_; }
  uint64_t retained_bytes() const CAIRN_REQUIRES(FileRole::kLock) { return retained_bytes_; }

 private:
  void SetInFlight(uint64_t bytes) CAIRN_REQUIRES(FileRole::kLock);
  void SetRetained(uint64_t bytes) CAIRN_REQUIRES(FileRole::kLock);

  const FileDataOptions& options_;
  ByteBudget& dirty_budget_;
  SharedWindow* const shared_;
  FileMonitor& monitor_;
  ChunkTable& chunks_;

  RecentBytes confirmed_ CAIRN_GUARDED_BY(FileRole::kLock);
  bool expedited_ CAIRN_GUARDED_BY(FileRole::kLock) = false;
  uint64_t dirty_bytes_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;      // buffered or logged, not confirmed
  uint64_t aside_bytes_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;      // of these
  uint64_t in_flight_bytes_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;  // submitted, not confirmed
  uint64_t unrated_bytes_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;    // of these
  uint64_t retained_bytes_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;   // confirmed, kept for slow members
};

}  // namespace cairn::client
