// The data half of fsync: waits until every chunk of the file, open or sealed, is on the disks of W replicas.
// One round is one request per server, whatever the number of chunks.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <vector>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/io/server_caller.h"
#include "client/io/transport.h"
#include "client/layout/layout_cache.h"
#include "client/layout/lease_state.h"
#include "client/write/chunk_state.h"
#include "client/write/chunk_table.h"
#include "client/write/commit_tracker.h"
#include "client/write/flusher.h"
#include "client/write/membership.h"
#include "client/write/write_events.h"

namespace cairn::client {

class DiskSyncer {
 public:
  DiskSyncer(const FileDataOptions& options, Transport& transport, FileMonitor& monitor, WriteEvents& events,
             const ServerCaller& caller, const LeaseState& lease, LayoutCache& layout, ChunkTable& chunks,
             CommitTracker& commits, Membership& membership, Flusher& flusher);

  // See FileData::FlushDurable.
  Status FlushDurable() CAIRN_REQUIRES(FileRole::kLock);

 private:
  // One kFlush to every member concerned.
  struct FlushRound {
    size_t outstanding = 0;
    bool early = false;  // sent right behind the mutations: an answer that comes too early means nothing
    std::map<ChunkId, std::map<ServerId, Stamp>> durable;  // sealed chunks: what their carriers have on disk
    std::map<ServerId, Status> failures;
  };
  using FlushTargets = std::map<ChunkId, uint64_t>;  // -> seq that has to be durable
  struct EarlyFlush {
    FlushTargets targets;
    std::shared_ptr<FlushRound> round;
  };

  Status FlushWithEarlyRound(EarlyFlush* early) CAIRN_REQUIRES(FileRole::kLock);
  bool WaitForDisks(int64_t deadline_ns) CAIRN_REQUIRES(FileRole::kLock);
  void WaitEarly(const EarlyFlush& early) CAIRN_REQUIRES(FileRole::kLock);
  bool Durable(const ChunkState& chunk, const FlushTargets& targets, const FlushRound* round) const
      CAIRN_REQUIRES(FileRole::kLock);
  std::vector<ChunkState*> NotDurable(const FlushTargets& targets, const FlushRound* round)
      CAIRN_REQUIRES(FileRole::kLock);
  std::shared_ptr<FlushRound> SendFlushes(const std::vector<ChunkState*>& chunks)
      CAIRN_REQUIRES(FileRole::kLock);
  void OnFlushReply(const std::shared_ptr<FlushRound>& round, ServerId server,
                    const std::vector<ChunkId>& chunks, const Status& transport,
                    std::span<const std::byte> meta) CAIRN_EXCLUDES(FileRole::kLock);
  // Null if something written still waits for its turn to be sent.
  std::shared_ptr<FlushRound> SendEarlyFlushes(FlushTargets* targets) CAIRN_REQUIRES(FileRole::kLock);
  Status RunRounds(FlushTargets targets, std::shared_ptr<FlushRound> round) CAIRN_REQUIRES(FileRole::kLock);
  void RecordDurable() CAIRN_REQUIRES(FileRole::kLock);

  const FileDataOptions& options_;
  Transport& transport_;
  FileMonitor& monitor_;
  WriteEvents& events_;
  const ServerCaller& caller_;
  const LeaseState& lease_;
  LayoutCache& layout_;
  ChunkTable& chunks_;
  CommitTracker& commits_;
  Membership& membership_;
  Flusher& flusher_;
};

}  // namespace cairn::client
