// All that readers see of the write pipeline. A written byte moves from the dirty extents to the log and on
// to the replicas, so a read must look at both buffers and at the confirmed stamp in one step. Snapshot does
// that, and its result stays valid without the lock.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "client/io/monitor.h"
#include "client/layout/file_shape.h"
#include "client/layout/lease_state.h"
#include "client/layout/read_source.h"
#include "client/write/chunk_state.h"
#include "client/write/chunk_table.h"
#include "client/write/sealer.h"
#include "client/write/tail_keeper.h"
#include "client/write/write_failures.h"

namespace cairn::client {

struct ReadSnapshot {
  ReadSource source;
  std::vector<Gap> gaps;  // to be read from `source`, in order
};

class WriteView {
 public:
  WriteView(FileMonitor& monitor, const FileShape& shape, const LeaseState& lease, ChunkTable& chunks,
            TailKeeper& tails, WriteFailures& failures, Sealer& sealer);

  // For a range of the file within one chunk: copies buffered bytes and zeros into `out`, and says where the
  // rest is. Waits while a mutation under way leaves the range without a readable stamp.
  Result<ReadSnapshot> Snapshot(uint64_t offset, std::span<std::byte> out) CAIRN_REQUIRES(FileRole::kLock);
  // Answers from WrittenTails, if it can.
  bool ReadTail(uint64_t offset, std::span<std::byte> out) const CAIRN_REQUIRES(FileRole::kLock);
  // The first index in [index, limit) that may hold data, or `limit`. Precondition: the range is loaded.
  uint64_t NextChunk(uint64_t index, uint64_t limit) const CAIRN_REQUIRES(FileRole::kLock);
  // From here on, `index` must have a known place or come from NextChunk.
  Result<ReadSource> SourceAt(uint64_t index) const CAIRN_REQUIRES(FileRole::kLock) {
    return SourceOf(chunks_.at(index));
  }
  // A source whose servers are at exactly its stamp; nothing while the chunk is changing.
  std::optional<ReadSource> CopySourceAt(uint64_t index) const CAIRN_REQUIRES(FileRole::kLock);
  // Whether any of the range is dirty or in the log.
  bool IsBuffered(uint64_t index, uint64_t in_chunk, uint64_t length) const CAIRN_REQUIRES(FileRole::kLock);
  void NoteOpenChunkRead(uint64_t index) CAIRN_REQUIRES(FileRole::kLock) {
    sealer_.SealForReads(chunks_.at(index));
  }

 private:
  Result<ReadSource> SourceOf(const ChunkState& chunk) const CAIRN_REQUIRES(FileRole::kLock);

  FileMonitor& monitor_;
  const FileShape& shape_;
  const LeaseState& lease_;
  ChunkTable& chunks_;
  TailKeeper& tails_;
  WriteFailures& failures_;
  Sealer& sealer_;
};

}  // namespace cairn::client
