// Decides when a chunk that makes no progress has failed, words the error, and keeps the latest one for the
// file's open handles. The data of a failed chunk is kept and retried, so a timeout that no caller waited for
// is not reported.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <optional>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/write/chunk_state.h"
#include "client/write/chunk_table.h"
#include "client/write/stall_clock.h"
#include "client/write/write_budget.h"
#include "client/write/write_status.h"

namespace cairn::client {

class WriteFailures {
 public:
  WriteFailures(InodeId inode, const FileDataOptions& options, FileMonitor& monitor, ChunkTable& chunks,
                WriteBudget& budget, StallClock& stalls);

  // The error of a chunk that could not go on for the write timeout, or that will not.
  std::optional<Status> Stalled(const ChunkState& chunk) const CAIRN_REQUIRES(FileRole::kLock);
  // For the tick: marks the chunk if it has stalled.
  void Watch(ChunkState& chunk, int64_t now) CAIRN_REQUIRES(FileRole::kLock);
  // For callers: notes and returns the error of a stalled chunk, if there is one.
  Status CheckAll() CAIRN_REQUIRES(FileRole::kLock);
  // Counts once until the chunk makes progress again.
  void Note(ChunkState& chunk, const Status& status) CAIRN_REQUIRES(FileRole::kLock);
  // The lease ends with unconfirmed changes.
  void NoteDataLost() CAIRN_REQUIRES(FileRole::kLock);
  // Changes are gone for good.
  void NoteLoss(const Status& status) CAIRN_REQUIRES(FileRole::kLock) {
    ++write_error_.number;
    ++write_error_.losses;
    write_error_.lost_ns = monitor_.Now();
    write_error_.status = status;
  }
  const WriteError& last() const CAIRN_REQUIRES(FileRole::kLock) { return write_error_; }

 private:
  Status Describe(const ChunkState& chunk) const CAIRN_REQUIRES(FileRole::kLock);
  Status Check(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  void MarkFailed(ChunkState& chunk, const Status& status) CAIRN_REQUIRES(FileRole::kLock);

  const InodeId inode_;
  const FileDataOptions& options_;
  FileMonitor& monitor_;
  ChunkTable& chunks_;
  WriteBudget& budget_;
  StallClock& stalls_;

  WriteError write_error_ CAIRN_GUARDED_BY(FileRole::kLock);
  Status last_failure_ CAIRN_GUARDED_BY(FileRole::kLock);  // reported or not
};

}  // namespace cairn::client
