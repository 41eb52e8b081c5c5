// Holds back appended mutations, so that a writer's death leaves a prefix of whole appends in a file of
// several chunks.
//
// A chunk gets its appends only after the previous chunk has confirmed the earlier ones. An append over
// several chunks is first declared to the master, whose recovery removes it if its last part is missing
// (master/state/chunks/spanning_appends.h).
//
// The first rule prevents zeros in the middle of the file. All chunks of a declared append are opened before
// any part is sent. No later write is acknowledged while it is incomplete, since recovery would remove that
// write too. A truncation withdraws the declarations that it cuts. If the master is unreachable or refuses
// the declaration, the append is sent without it.
//
// This costs a round trip to the chunkservers per chunk, and at most one to the master, which slows an
// appending stream if chunks are far smaller than the default.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <vector>

#include "client/io/monitor.h"
#include "client/layout/file_shape.h"
#include "client/layout/lease_state.h"
#include "client/layout/master_port.h"
#include "client/write/chunk_table.h"
#include "client/write/write_events.h"

namespace cairn::client {

class AppendOrder {
 public:
  AppendOrder(InodeId inode, MasterPort& master, FileMonitor& monitor, const FileShape& shape,
              WriteEvents& events, LeaseState& lease, ChunkTable& chunks);

  // An append over several chunks was logged as the mutations with these numbers, and those between them.
  void AddSpan(AppendSpan bytes, uint64_t first_number, uint64_t last_number) CAIRN_REQUIRES(FileRole::kLock);
  // Whether the chunk's next mutation may be sent. Ask again when a chunk has opened or made progress, and at
  // each tick.
  bool Allows(const ChunkState& chunk, const LoggedMutation& mutation) CAIRN_REQUIRES(FileRole::kLock);
  void OnTruncated(uint64_t size) CAIRN_REQUIRES(FileRole::kLock);
  void Reset() CAIRN_REQUIRES(FileRole::kLock);
  bool has_spans() const CAIRN_REQUIRES(FileRole::kLock) { return !spans_.empty(); }
  // A truncation must not overtake a declaration.
  bool declaring() const CAIRN_REQUIRES(FileRole::kLock) { return declaring_; }

 private:
  struct Span {
    AppendSpan bytes;
    uint64_t first_number = 0;
    uint64_t last_number = 0;
  };

  uint64_t LastChunk(const Span& span) const { return (span.bytes.end - 1) / shape_.chunk_bytes(); }
  bool ChunksAreOpen(const Span& span) CAIRN_REQUIRES(FileRole::kLock);
  void StartDeclaring() CAIRN_REQUIRES(FileRole::kLock);
  void Declare(uint64_t attachment) CAIRN_EXCLUDES(FileRole::kLock);

  const InodeId inode_;
  MasterPort& master_;
  FileMonitor& monitor_;
  const FileShape& shape_;
  WriteEvents& events_;
  LeaseState& lease_;
  ChunkTable& chunks_;

  std::vector<Span> spans_
      CAIRN_GUARDED_BY(FileRole::kLock);  // oldest first; confirmed ones go at the next declaration
  uint64_t declared_number_ CAIRN_GUARDED_BY(FileRole::kLock) =
      0;  // spans up to this mutation need no declaration
  bool declaring_ CAIRN_GUARDED_BY(FileRole::kLock) = false;
};

}  // namespace cairn::client
