// The entry of the write pipeline: admits writes, zeroing and truncations, and splits them over chunks.
// Methods without a comment are described in FileData; they may release the lock meanwhile.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <memory>
#include <span>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/layout/file_shape.h"
#include "client/layout/layout_cache.h"
#include "client/layout/lease_state.h"
#include "client/write/announcer.h"
#include "client/write/append_order.h"
#include "client/write/chunk_table.h"
#include "client/write/commit_tracker.h"
#include "client/write/place_tracker.h"
#include "client/write/send_window.h"
#include "client/write/stall_clock.h"
#include "client/write/write_budget.h"
#include "client/write/write_buffer.h"
#include "client/write/write_events.h"
#include "client/write/write_failures.h"
#include "client/write/write_ticker.h"
#include "client/write_origin.h"
#include "common/checksum.h"
#include "common/net/buffer_pool.h"

namespace cairn::client {

// The longest append that stays whole: 1 MiB, and room for the frame of a record.
inline constexpr uint64_t kWholeAppendBytes = kSlotBytes + kBlockBytes;

Status CheckWriteEnd(uint64_t offset, uint64_t length);
// The start of a longer write that is buffered entirely or not at all.
size_t FirstPieceBytes(uint64_t offset, size_t length, uint64_t chunk_bytes);

class FileWriter {
 public:
  FileWriter(const FileDataOptions& options, DataCounters& counters, net::BufferPool* pool,
             FileMonitor& monitor, FileShape& shape, ChangeListener& changes, LeaseState& lease,
             LayoutCache& layout, ChunkTable& chunks, WriteBudget& budget, CommitTracker& commits,
             WriteTicker& ticker, WriteBuffer& buffer, PlaceTracker& places, WriteFailures& failures,
             Announcer& announcer, SendWindow& window, StallClock& stalls, AppendOrder& order);

  Status Write(uint64_t offset, std::span<const std::byte> data, TimeSpec now)
      CAIRN_EXCLUDES(FileRole::kLock);
  Status WriteWhole(uint64_t offset, std::span<const std::byte> data, TimeSpec now,
                    const std::shared_ptr<AppendCall>& call) CAIRN_EXCLUDES(FileRole::kLock);
  Status Zero(uint64_t offset, uint64_t length, TimeSpec now) CAIRN_REQUIRES(FileRole::kLock);
  // The number that the truncation of the boundary chunk to `size` would have; 0 when there is nothing to
  // truncate.
  Result<uint64_t> TruncationSeq(uint64_t size) CAIRN_REQUIRES(FileRole::kLock);
  void CancelTruncation() CAIRN_REQUIRES(FileRole::kLock);
  Status Truncate(uint64_t size, TimeSpec now) CAIRN_REQUIRES(FileRole::kLock);
  // Call before the next two write anything up to `end`.
  Status PrepareGrowth(uint64_t end) CAIRN_REQUIRES(FileRole::kLock) {
    return end > shape_.size() ? places_.KnowTail() : Status::Ok();
  }
  // Writes bytes that a quorum has staged. Returns the number of the mutation.
  uint64_t WriteStaged(uint64_t offset, const std::shared_ptr<StagedPiece>& piece, TimeSpec now)
      CAIRN_REQUIRES(FileRole::kLock);
  // As Zero, but the file may grow.
  Status WriteHole(uint64_t offset, uint64_t length, TimeSpec now) CAIRN_REQUIRES(FileRole::kLock);
  // Whether buffered data is unlikely to grow, and should be sent.
  bool IsIdle(int64_t now_ns) const CAIRN_REQUIRES(FileRole::kLock);

 private:
  Status BufferAppend(uint64_t offset, std::span<const std::byte> data,
                      const std::shared_ptr<AppendCall>& call) CAIRN_REQUIRES(FileRole::kLock);
  bool HasRoom(uint64_t bytes, bool waited) const CAIRN_REQUIRES(FileRole::kLock);
  Status WaitForRoom(uint64_t bytes) CAIRN_REQUIRES(FileRole::kLock);
  Status AdmitWrite(uint64_t bytes) CAIRN_REQUIRES(FileRole::kLock);
  Status OpenChunkToCut(uint64_t size) CAIRN_REQUIRES(FileRole::kLock);
  Status GiveUpShrinking(uint64_t size, const Status& why) CAIRN_REQUIRES(FileRole::kLock);
  // Precondition: `offset` lies within the file. May release the lock meanwhile.
  Status ZeroRange(uint64_t offset, uint64_t length) CAIRN_REQUIRES(FileRole::kLock);
  void Touch(TimeSpec now) CAIRN_REQUIRES(FileRole::kLock);
  void NoteCopied(uint64_t offset, uint64_t length, TimeSpec now) CAIRN_REQUIRES(FileRole::kLock);

  const FileDataOptions& options_;
  DataCounters& counters_;
  net::BufferPool* const pool_;
  FileMonitor& monitor_;
  FileShape& shape_;
  ChangeListener& changes_;
  LeaseState& lease_;
  LayoutCache& layout_;
  ChunkTable& chunks_;
  WriteBudget& budget_;
  CommitTracker& commits_;
  WriteTicker& ticker_;
  WriteBuffer& buffer_;
  PlaceTracker& places_;
  WriteFailures& failures_;
  Announcer& announcer_;
  SendWindow& window_;
  StallClock& stalls_;
  AppendOrder& order_;

  uint64_t last_write_attachment_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
  int64_t last_write_ns_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
};

}  // namespace cairn::client
