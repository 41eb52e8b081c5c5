// Waits until what was written is on W replicas, on the caller's thread or with a callback.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "client/io/monitor.h"
#include "client/io/transport.h"
#include "client/layout/file_shape.h"
#include "client/layout/lease_state.h"
#include "client/write/chunk_table.h"
#include "client/write/commit_tracker.h"
#include "client/write/laggard_pacer.h"
#include "client/write/send_window.h"
#include "client/write/write_buffer.h"
#include "client/write/write_events.h"
#include "client/write/write_failures.h"
#include "client/write/write_ticker.h"

namespace cairn::client {

class Flusher {
 public:
  // What a flush waits for.
  struct FlushGoal {
    uint64_t attachment = 0;
    uint64_t number = 0;  // of the last mutation
    uint64_t size = 0;
    uint64_t shrinks = 0;
  };

  Flusher(Transport& transport, FileMonitor& monitor, const FileShape& shape, const LeaseState& lease,
          ChunkTable& chunks, CommitTracker& commits, WriteTicker& ticker, WriteBuffer& buffer,
          WriteFailures& failures, LaggardPacer& pacer, SendWindow& window);

  // These two are described in FileData.
  Status Flush() CAIRN_REQUIRES(FileRole::kLock);
  void FlushThen(std::function<void(bool)> done) CAIRN_EXCLUDES(FileRole::kLock);
  // The halves of Flush, for a caller that sends more in between. Each Begin needs its Finish.
  FlushGoal Begin() CAIRN_REQUIRES(FileRole::kLock);
  Status Finish(const FlushGoal& goal) CAIRN_REQUIRES(FileRole::kLock);
  // Leaves dirty data where it is.
  Status WaitAllLogged() CAIRN_REQUIRES(FileRole::kLock) { return WaitDone(buffer_.last_number()); }
  // Ends each FlushThen that is confirmed or sees its second tick.
  void EndOpenFlushes(EndedFlushes* ended, bool tick) CAIRN_REQUIRES(FileRole::kLock);
  bool has_open_flushes() const CAIRN_REQUIRES(FileRole::kLock) { return !open_flushes_.empty(); }

 private:
  // Of FlushThen.
  struct OpenFlush {
    FlushGoal goal;
    std::function<void(bool)> done;
    bool saw_tick = false;
  };

  void End(const FlushGoal& goal, bool reached) CAIRN_REQUIRES(FileRole::kLock);
  bool Reached(const FlushGoal& goal) const CAIRN_REQUIRES(FileRole::kLock);
  Status WaitDone(uint64_t number) CAIRN_REQUIRES(FileRole::kLock);

  Transport& transport_;
  FileMonitor& monitor_;
  const FileShape& shape_;
  const LeaseState& lease_;
  ChunkTable& chunks_;
  CommitTracker& commits_;
  WriteTicker& ticker_;
  WriteBuffer& buffer_;
  WriteFailures& failures_;
  LaggardPacer& pacer_;
  SendWindow& window_;

  std::vector<OpenFlush> open_flushes_ CAIRN_GUARDED_BY(FileRole::kLock);  // oldest first
};

}  // namespace cairn::client
