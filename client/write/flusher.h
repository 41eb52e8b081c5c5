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
  // Bytes of the file.
  struct Range {
    uint64_t offset = 0;
    uint64_t length = 0;
  };
  // What a flush waits for.
  struct FlushGoal {
    uint64_t attachment = 0;
    uint64_t number = 0;  // of the last mutation
    ChunkRange chunks;    // empty: all
    uint64_t size = 0;    // of the file once all mutations up to `number` are done; 0: not known
    uint64_t shrinks = 0;
  };

  Flusher(Transport& transport, FileMonitor& monitor, const FileShape& shape, const LeaseState& lease,
          ChunkTable& chunks, CommitTracker& commits, WriteTicker& ticker, WriteBuffer& buffer,
          WriteFailures& failures, LaggardPacer& pacer, SendWindow& window);

  // These two are described in FileData. An empty range stands for the whole file.
  Status Flush(Range range = {0, 0}) CAIRN_REQUIRES(FileRole::kLock);
  void FlushThen(Range range, std::function<void(bool)> done) CAIRN_EXCLUDES(FileRole::kLock);
  // Flushes the whole file without cutting an appending call in two. Not for the thread that serves the call.
  Status FlushBetweenCalls() CAIRN_REQUIRES(FileRole::kLock);
  // The halves of Flush, for a caller that sends more in between. Each Begin needs its Finish.
  FlushGoal Begin(Range range = {0, 0}) CAIRN_REQUIRES(FileRole::kLock);
  Status Finish(const FlushGoal& goal) CAIRN_REQUIRES(FileRole::kLock);
  // Leaves dirty data where it is.
  Status WaitAllLogged() CAIRN_REQUIRES(FileRole::kLock) {
    return WaitDone({.number = buffer_.last_number()});
  }
  // Ends each FlushThen that is confirmed or sees its second tick.
  void EndOpenFlushes(EndedFlushes* ended, bool tick) CAIRN_REQUIRES(FileRole::kLock);
  bool has_open_flushes() const CAIRN_REQUIRES(FileRole::kLock) { return !open_flushes_.empty(); }

 private:
  // A pending call of FlushThen.
  struct OpenFlush {
    FlushGoal goal;
    std::function<void(bool)> done;
    bool saw_tick = false;
  };

  void End(const FlushGoal& goal, bool reached) CAIRN_REQUIRES(FileRole::kLock);
  bool Reached(const FlushGoal& goal) const CAIRN_REQUIRES(FileRole::kLock);
  ChunkRange ChunksOf(Range range) const CAIRN_REQUIRES(FileRole::kLock);
  bool Done(const FlushGoal& goal) const CAIRN_REQUIRES(FileRole::kLock);
  Status WaitDone(const FlushGoal& goal) CAIRN_REQUIRES(FileRole::kLock);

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
