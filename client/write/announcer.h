// Has the master open chunks for writing, ahead of a sequential writer.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <vector>

#include "client/io/monitor.h"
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
            CommitTracker& commits);

  // Asks the master to place chunk `index` and, for a stream, those that follow. Answers come to OnAnnounced.
  void Announce(uint64_t index) CAIRN_REQUIRES(FileRole::kLock);
  // True when the chunk is open for writing; otherwise it is being asked for, or `refused`: a write will find
  // out why, and for how long.
  bool OpenForCopy(uint64_t index, bool* refused) CAIRN_REQUIRES(FileRole::kLock);
  bool busy() const CAIRN_REQUIRES(FileRole::kLock) { return announces_ != 0; }
  void Reset() CAIRN_REQUIRES(FileRole::kLock) { announces_ = 0; }

 private:
  void SendAnnounce(uint64_t first, uint32_t count) CAIRN_REQUIRES(FileRole::kLock);
  void RestoreSeals(Epoch lease, std::vector<SealedChunk> seals) CAIRN_EXCLUDES(FileRole::kLock);
  void OnAnnounced(Epoch lease, uint64_t shrinks, uint64_t first, uint32_t count,
                   const Result<std::vector<ChunkPlace>>& places) CAIRN_EXCLUDES(FileRole::kLock);

  const InodeId inode_;
  MasterPort& master_;
  FileMonitor& monitor_;
  const FileShape& shape_;
  WriteEvents& events_;
  LeaseState& lease_;
  LayoutCache& layout_;
  ChunkTable& chunks_;
  CommitTracker& commits_;

  uint64_t announces_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;  // under way
};

}  // namespace cairn::client
