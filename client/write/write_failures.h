// Decides when a chunk that makes no progress has failed, words the error, and keeps the latest one for the
// file's open handles.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <optional>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/write/chunk_state.h"
#include "client/write/chunk_table.h"
#include "client/write/write_budget.h"
#include "client/write/write_status.h"

namespace cairn::client {

class WriteFailures {
 public:
  WriteFailures(InodeId inode, const FileDataOptions& options, FileMonitor& monitor, ChunkTable& chunks,
                WriteBudget& budget);

  // The error of a chunk that could not go on for the write timeout, or that will not.
  std::optional<Status> Stalled(const ChunkState& chunk, int64_t now) const CAIRN_REQUIRES(FileRole::kLock);
  // As Stalled, and notes the failure.
  Status Check(ChunkState& chunk, int64_t now) CAIRN_REQUIRES(FileRole::kLock);
  Status CheckAll() CAIRN_REQUIRES(FileRole::kLock);
  // Counts once until the chunk makes progress again.
  void Note(ChunkState& chunk, const Status& status) CAIRN_REQUIRES(FileRole::kLock);
  // The lease ends with unconfirmed changes.
  void NoteDataLost() CAIRN_REQUIRES(FileRole::kLock);
  const WriteError& last() const CAIRN_REQUIRES(FileRole::kLock) { return write_error_; }

 private:
  const InodeId inode_;
  const FileDataOptions& options_;
  FileMonitor& monitor_;
  ChunkTable& chunks_;
  WriteBudget& budget_;

  WriteError write_error_ CAIRN_GUARDED_BY(FileRole::kLock);
};

}  // namespace cairn::client
