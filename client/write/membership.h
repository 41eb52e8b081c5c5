// Watches the members of open chunks: gives up those that are disconnected or silent, reports them to the
// master, and obtains a new configuration when fewer than W are left.
//
// A broken connection gets 1 s to reconnect and resend. If the quorum depends on a silent member, it is
// dropped after a third of the write timeout, at most 3.3 s, which leaves time for a new configuration.
// Reports are repeated every 2 s, since the master may restart.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/io/server_caller.h"
#include "client/io/server_directory.h"
#include "client/layout/file_shape.h"
#include "client/layout/layout_cache.h"
#include "client/layout/lease_state.h"
#include "client/layout/master_port.h"
#include "client/write/chunk_state.h"
#include "client/write/chunk_table.h"
#include "client/write/stall_clock.h"
#include "client/write/write_events.h"
#include "client/write/write_failures.h"

namespace cairn::client {

// How long a member with a broken connection is waited for before it is left out.
inline int64_t MemberPatienceNanos(const FileDataOptions& options) {
  return std::min<int64_t>(1000, options.write_timeout_ms / 3) * kNanosPerMilli;
}

class Membership {
 public:
  Membership(InodeId inode, const FileDataOptions& options, DataCounters& counters,
             const ServerDirectory& servers, MasterPort& master, FileMonitor& monitor, const FileShape& shape,
             WriteEvents& events, LeaseState& lease, LayoutCache& layout, ChunkTable& chunks,
             WriteFailures& failures, const ServerCaller& caller, StallClock& stalls);

  void NoteSent(ChunkState& chunk, ServerId server, int64_t now) CAIRN_REQUIRES(FileRole::kLock);
  void NoteAnswer(ChunkState& chunk, ServerId server, int64_t now) CAIRN_REQUIRES(FileRole::kLock);
  bool AnsweredSince(ServerId server, int64_t since_ns) const CAIRN_REQUIRES(FileRole::kLock) {
    return answered_ns_.Find(server) > since_ns;
  }
  // When the chunk's requests last advanced on the connection to `server`. Only those sent until shortly
  // after `asked_ns` count, so that a trickle of later writes cannot hide a member that has stopped.
  int64_t MovedNanos(const ChunkState& chunk, ServerId server, int64_t asked_ns) const;
  // Retries broken connections and applies time limits. This and the next three need a chunk with a writer.
  void CheckMembers(ChunkState& chunk, int64_t now) CAIRN_REQUIRES(FileRole::kLock);
  // Tells the master which members are left out.
  void ReportDrops(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  // Below the write quorum: asks the master for a configuration in which the chunk can go on.
  void Reconfigure(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  // The master activated a new configuration for a chunk that is being written: what lies beyond its base is
  // sent again.
  void ApplyConfiguration(ChunkState& chunk, const ChunkPlace& place) CAIRN_REQUIRES(FileRole::kLock);
  // The master changed a configuration on its own.
  void OnReconfigured(ChunkPlace place) CAIRN_REQUIRES(FileRole::kLock);

 private:
  void RepeatDrops(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  void ReportReplicas(ChunkId chunk, Epoch epoch, const std::vector<replication::MemberProblem>& problems)
      CAIRN_REQUIRES(FileRole::kLock);
  void OnReconfigureAnswer(ChunkId id, Epoch asked, const Result<ChunkPlace>& place)
      CAIRN_EXCLUDES(FileRole::kLock);
  void NoteMovement(ChunkState& chunk, int64_t now) CAIRN_REQUIRES(FileRole::kLock);
  void DropSilent(ChunkState& chunk, int64_t now) CAIRN_REQUIRES(FileRole::kLock);

  const InodeId inode_;
  const FileDataOptions& options_;
  DataCounters& counters_;
  const ServerDirectory& servers_;
  MasterPort& master_;
  FileMonitor& monitor_;
  const FileShape& shape_;
  WriteEvents& events_;
  LeaseState& lease_;
  LayoutCache& layout_;
  ChunkTable& chunks_;
  WriteFailures& failures_;
  const ServerCaller& caller_;
  StallClock& stalls_;

  // When a member last answered a mutation of any chunk, or was first sent one.
  ByServer<int64_t> answered_ns_ CAIRN_GUARDED_BY(FileRole::kLock);
  int64_t reconfigured_ns_ CAIRN_GUARDED_BY(FileRole::kLock) =
      0;  // when a waiting chunk last got its first new configuration
};

}  // namespace cairn::client
