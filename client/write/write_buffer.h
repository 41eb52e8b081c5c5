// Turns changes into mutations in the chunks' logs. Mutations are numbered across the whole file, so that a
// flush can wait for one number. Sends nothing.
//
// Consecutive appends form a run, which is logged at once as one mutation per chunk. Only its last append can
// span chunks.
//
// A replica applies a mutation entirely or not at all, so a run ends only between system calls:
// - A long call is one mutation even on a slow link. Its rest may exceed the buffer limit, because making
//   room could send its first part.
// - The idle timer and another thread's close wait up to 3 s for a call to end, and close leaves later calls
//   buffered. fsync takes the inode's lock, so it never overlaps a call.
// - A request with O_SYNC or O_DIRECT cannot wait for the next one: if that fails, the kernel reports the
//   first as written.
// Each mutation of a stream repeats the previous partial block, so that chunkservers need not read it.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "client/io/monitor.h"
#include "client/layout/file_shape.h"
#include "client/write/append_order.h"
#include "client/write/chunk_state.h"
#include "client/write/chunk_table.h"
#include "client/write/tail_keeper.h"
#include "client/write/write_budget.h"
#include "client/write_origin.h"
#include "common/clock.h"

namespace cairn::client {

// A stalled call must not occupy the buffers of all files, or delay a close, for ever.
inline constexpr int64_t kUnfinishedAppendNanos = 3 * kNanosPerSecond;

class WriteBuffer {
 public:
  WriteBuffer(FileMonitor& monitor, const FileShape& shape, ChunkTable& chunks, WriteBudget& budget,
              TailKeeper& tails, AppendOrder& order);

  // Buffers less than a slot, already charged to the budget, and logs what is unlikely to grow further.
  void Add(ChunkState& chunk, uint64_t in_chunk, std::span<const std::byte> piece, uint64_t slot_bytes)
      CAIRN_REQUIRES(FileRole::kLock);
  // Whether an append of `bytes` at this file offset fits the run. False if there is none.
  bool RunTakes(uint64_t offset, uint64_t bytes) const CAIRN_REQUIRES(FileRole::kLock);
  // Whether these bytes can be added to the run's last append.
  bool AppendTakes(uint64_t offset, uint64_t bytes) const CAIRN_REQUIRES(FileRole::kLock);
  // Both buffer bytes that are charged to the budget. Precondition: RunTakes, or nothing is dirty.
  void BeginAppend(uint64_t offset, std::span<const std::byte> data, std::shared_ptr<AppendCall> call)
      CAIRN_REQUIRES(FileRole::kLock);
  // Precondition: AppendTakes.
  void ExtendAppend(std::span<const std::byte> data) CAIRN_REQUIRES(FileRole::kLock);
  // The call that may still add to the run's last append, or null.
  std::shared_ptr<AppendCall> OpenCall() const CAIRN_REQUIRES(FileRole::kLock);
  // Keeps further calls out of the run. Precondition: there is one.
  void CloseRun() CAIRN_REQUIRES(FileRole::kLock) { run_->limit = run_->end; }
  uint64_t runs_begun() const CAIRN_REQUIRES(FileRole::kLock) { return runs_begun_; }
  void LogRun() CAIRN_REQUIRES(FileRole::kLock);
  // Logs all dirty extents, or only those that reach the end of their slot. A run is logged in all its
  // chunks.
  void LogDirty(ChunkState& chunk, bool all) CAIRN_REQUIRES(FileRole::kLock);
  // Appends a write, in several mutations if one would occupy a slow link for long.
  void LogWrite(ChunkState& chunk, uint64_t offset, net::SharedBytes data) CAIRN_REQUIRES(FileRole::kLock);
  // Appends one mutation.
  void Log(ChunkState& chunk, replication::MutationKind kind, uint64_t offset, uint64_t length,
           net::SharedBytes data, std::shared_ptr<StagedPiece> staged = nullptr)
      CAIRN_REQUIRES(FileRole::kLock);
  // Precondition: nothing of the chunk is submitted.
  void LogTruncationFirst(ChunkState& chunk, uint64_t length) CAIRN_REQUIRES(FileRole::kLock);
  // Takes the chunk out of writing and forgets what was buffered for it.
  void Drop(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  void MeasureRate(int64_t now) CAIRN_REQUIRES(FileRole::kLock);
  // How fast the file was written in about the last second.
  uint64_t bytes_per_second() const CAIRN_REQUIRES(FileRole::kLock) { return bytes_per_second_; }
  uint64_t last_number() const CAIRN_REQUIRES(FileRole::kLock) { return next_number_ - 1; }
  uint64_t last_truncation_number() const CAIRN_REQUIRES(FileRole::kLock) { return last_truncation_number_; }
  // The mutation number of the last part of the latest append that spans chunks.
  uint64_t last_span_number() const CAIRN_REQUIRES(FileRole::kLock) { return last_span_number_; }

 private:
  struct Run {  // offsets in the file
    uint64_t begin = 0;
    uint64_t last_append = 0;
    uint64_t end = 0;
    uint64_t limit = 0;  // a further append must end here at the latest
    uint64_t expected_bytes = 0;
    std::shared_ptr<AppendCall> call;  // of the last append; may be null
  };
  struct StreamTail {
    uint64_t end = 0;  // in the file
    std::vector<std::byte> partial_block;
  };

  void BeginRun(uint64_t offset, uint64_t first_bytes) CAIRN_REQUIRES(FileRole::kLock);

  FileMonitor& monitor_;
  const FileShape& shape_;
  ChunkTable& chunks_;
  WriteBudget& budget_;
  TailKeeper& tails_;
  AppendOrder& order_;

  std::optional<Run> run_ CAIRN_GUARDED_BY(FileRole::kLock);
  // Set while a long run is the file's latest change.
  std::optional<StreamTail> stream_ CAIRN_GUARDED_BY(FileRole::kLock);
  uint64_t runs_begun_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
  uint64_t last_span_number_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
  uint64_t next_number_ CAIRN_GUARDED_BY(FileRole::kLock) = 1;
  uint64_t last_truncation_number_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
  uint64_t logged_bytes_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;  // since rate_since_ns_
  int64_t rate_since_ns_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
  uint64_t bytes_per_second_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
};

}  // namespace cairn::client
