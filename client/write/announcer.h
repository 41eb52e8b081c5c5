// Has the master open chunks for writing, ahead of a sequential writer. Requests queue here and leave in
// batches, so scattered writes do not need a thread for each chunk.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <deque>
#include <vector>

#include "client/io/monitor.h"
#include "client/io/transport.h"
#include "client/layout/file_shape.h"
#include "client/layout/layout_cache.h"
#include "client/layout/lease_state.h"
#include "client/layout/master_port.h"
#include "client/write/chunk_table.h"
#include "client/write/commit_tracker.h"
#include "client/write/write_events.h"

namespace cairn::client {

class Announcer {
 public:
  Announcer(InodeId inode, MasterPort& master, FileMonitor& monitor, const FileShape& shape,
            WriteEvents& events, LeaseState& lease, LayoutCache& layout, ChunkTable& chunks,
            CommitTracker& commits, Transport& transport);

  // Asks the master to place chunk `index` and, for a stream, those that follow. Answers come to OnAnnounced.
  enum class Need : bool { kNow, kAhead };
  void Announce(uint64_t index, Need need = Need::kNow) CAIRN_REQUIRES(FileRole::kLock);
  // True when the chunk is open for writing; otherwise it is being asked for, or `refused`: a write will find
  // out why, and for how long.
  bool OpenForCopy(uint64_t index, bool* refused) CAIRN_REQUIRES(FileRole::kLock);
  // Takes requests from the queue, unless too many open chunks are unconfirmed.
  void StartWorker() CAIRN_REQUIRES(FileRole::kLock);
  bool busy() const CAIRN_REQUIRES(FileRole::kLock) { return announces_ != 0; }
  void Reset() CAIRN_REQUIRES(FileRole::kLock);

 private:
  void Enqueue(ChunkRange range) CAIRN_REQUIRES(FileRole::kLock);
  void Work(uint64_t attachment) CAIRN_EXCLUDES(FileRole::kLock);
  std::vector<ChunkRange> TakeBatch() CAIRN_REQUIRES(FileRole::kLock);
  void OnAnnounced(uint64_t shrinks, ChunkRange range, Result<std::vector<ChunkPlace>> places)
      CAIRN_REQUIRES(FileRole::kLock);

  const InodeId inode_;
  MasterPort& master_;
  FileMonitor& monitor_;
  const FileShape& shape_;
  WriteEvents& events_;
  LeaseState& lease_;
  LayoutCache& layout_;
  ChunkTable& chunks_;
  CommitTracker& commits_;
  Transport& transport_;

  uint64_t announces_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;  // queued or under way
  std::deque<ChunkRange> queue_ CAIRN_GUARDED_BY(FileRole::kLock);
  uint32_t workers_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
  bool worker_starting_ CAIRN_GUARDED_BY(FileRole::kLock) = false;  // it has not taken its batch yet
};

}  // namespace cairn::client
