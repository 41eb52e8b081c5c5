// The data half of fsync: waits until every chunk of the file, open or sealed, is on the disks of W replicas.
// One round is one request per server, whatever the number of chunks. Only chunks that changed since the
// last sync are looked at.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <functional>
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
#include "client/write/stall_clock.h"
#include "client/write/sync_watch.h"
#include "client/write/write_events.h"

namespace cairn::client {

class DiskSyncer {
 public:
  DiskSyncer(const FileDataOptions& options, Transport& transport, FileMonitor& monitor, WriteEvents& events,
             const ServerCaller& caller, const LeaseState& lease, LayoutCache& layout, ChunkTable& chunks,
             CommitTracker& commits, Membership& membership, Flusher& flusher, StallClock& stalls);

  // See FileData. `lease_wanted`: a recall, or the end of a lost lease, waits for this call.
  Status FlushDurable(std::function<bool()> lease_wanted) CAIRN_REQUIRES(FileRole::kLock);
  void StartSync() CAIRN_REQUIRES(FileRole::kLock);

 private:
  using FlushTargets = std::map<ChunkId, uint64_t>;  // -> seq that has to be durable
  struct Flush {
    ServerId server;
    std::vector<ChunkId> chunks;
  };
  // One kFlush to every member concerned.
  struct FlushRound {
    struct Unanswered {
      size_t requests = 0;
      SyncWatch watch;
    };
    std::map<ServerId, Unanswered> unanswered;
    FlushTargets targets;
    bool early = false;  // sent right behind the mutations: an answer that comes too early means nothing
    int64_t repeat_ns = INT64_MAX;  // a flush overtook mutations, so this round may not be enough
    std::map<ChunkId, std::map<ServerId, Stamp>> durable;  // sealed chunks: what their carriers have on disk
    std::map<ServerId, Status> failures;
  };
  // One call of FlushDurable.
  struct Sync {
    uint64_t attachment = 0;
    std::function<bool()> lease_wanted;
    FlushTargets targets;
    std::vector<uint64_t> pending;  // indexes of the chunks that were not seen to be durable yet
    std::shared_ptr<FlushRound> round;
    int64_t progress_ns = 0;  // when a chunk last became durable
    int64_t alive_ns = 0;     // when a server that is still syncing last gave a sign of life
    std::map<ServerId, int64_t> failing_since;
    std::map<ServerId, Status> failures;  // the last one of each member
  };

  Status FlushWithEarlyRound(Sync& sync) CAIRN_REQUIRES(FileRole::kLock);
  // Sends nothing if something written still waits for its turn.
  void SendEarlyFlushes(Sync& sync) CAIRN_REQUIRES(FileRole::kLock);
  bool WaitForDisks(int64_t deadline_ns) CAIRN_REQUIRES(FileRole::kLock);
  void WaitEarly(Sync& sync) CAIRN_REQUIRES(FileRole::kLock);
  Status CheckLease(const Sync& sync) const CAIRN_REQUIRES(FileRole::kLock);
  bool Durable(const ChunkState& chunk, const Sync& sync) const CAIRN_REQUIRES(FileRole::kLock);
  // As Durable, and records it.
  bool Finished(uint64_t index, Sync& sync) CAIRN_REQUIRES(FileRole::kLock);
  bool AllFinished(Sync& sync) CAIRN_REQUIRES(FileRole::kLock);
  std::vector<Flush> FlushesFor(const std::vector<uint64_t>& indexes) CAIRN_REQUIRES(FileRole::kLock);
  void Send(const Flush& flush, Transport::Callback done) const;
  void SendFlushes(Sync& sync) CAIRN_REQUIRES(FileRole::kLock);
  void OnFlushReply(const std::shared_ptr<FlushRound>& round, ServerId server,
                    const std::vector<ChunkId>& chunks, const Status& transport,
                    std::span<const std::byte> meta) CAIRN_EXCLUDES(FileRole::kLock);
  // Returns whether waiters must be woken.
  bool OnOpenChunkFlushed(FlushRound& round, ServerId server, ChunkState& chunk,
                          const wire::ReplicaItem& item) CAIRN_REQUIRES(FileRole::kLock);
  Status RunRounds(Sync& sync) CAIRN_REQUIRES(FileRole::kLock);
  Status WaitForRound(Sync& sync) CAIRN_REQUIRES(FileRole::kLock);
  Status CheckTimeout(Sync& sync) CAIRN_REQUIRES(FileRole::kLock);
  Status PrepareRetry(Sync& sync, const FlushRound& ended) CAIRN_REQUIRES(FileRole::kLock);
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
  StallClock& stalls_;
};

}  // namespace cairn::client
