// Brings a replica to an exact stamp by fetching what differs from other carriers.
//
//   1. The store pins the sync: from now on older mutations are refused, the present bytes stay as they are.
//   2. Digests of 64 KiB ranges, own and of a source, say what differs. A range that cannot be read here (a bad block)
//      counts as different; without a replica every range that is no hole does.
//      If they do not fit on the disk, the sync is refused here: nothing was fetched yet.
//   3. The differing ranges are read from a source at exactly the stamp and verified; when a source fails, the next one
//      goes on where it stopped: equal stamps mean equal bytes.
//      A range that is damaged at every source is put together block by block (block_salvage.h).
//   4. The store makes the result durable and swaps it in together with the stamp.
//
// A chunk with a relative on this server is compared with that, and shares the equal blocks.
//
// One at a time for each chunk: both would write into one shadow, and the bytes that the first one had brought would be missing in what the
// second one calls whole. The later one goes on when the earlier one, which nobody waits for any more, has given up.
//
// Thread-safety: Sync may be called from any thread (it blocks); Stop cuts short what is running.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <optional>
#include <span>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "chunkserver/disks/copy_pace.h"
#include "chunkserver/disks/disk_set.h"
#include "chunkserver/transfer/family_turns.h"
#include "chunkserver/transfer/local_copy.h"
#include "common/clock.h"
#include "common/net/data_client.h"
#include "common/net/transfer_window.h"
#include "common/rate_limiter.h"

namespace cairn::chunkserver {

// Called between pieces of about so many bytes. It rests, reports progress, and fails if the work is to stop.
using CopyStep = std::function<Status(uint64_t bytes)>;

struct SyncTask {
  ChunkId chunk;
  Epoch epoch;
  Stamp base;
  uint64_t length = 0;
  std::vector<net::Peer> sources;      // tried in order
  uint64_t rate_bytes_per_second = 0;  // 0: no limit of its own
  CopyUrgency urgency = CopyUrgency::kSomebodyWaits;
  std::optional<LocalSource> fork_of = std::nullopt;  // read from `sources`, or without any from this server
  replication::Lineage lineage = {};
  bool block_digests = false;  // all sources give them
  Stamp same_bytes = {};       // as in SyncCommand
  std::function<Status(const CopyStep&)> work = nullptr;  // runs in place of the sync, at its pace and alone on the chunk
};

struct SyncOutcome {
  Status status;
  replication::ReplicaInfo info;
  uint64_t bytes_transferred = 0;  // fetched from sources
  uint64_t bytes_differing = 0;    // of the ranges that differed
  bool refused_here = false;       // failed because of this server's disk, not of a source
};

struct CopierOptions {
  uint64_t rate_bytes_per_second = 0;  // of this server, all syncs together; 0: no limit
  int64_t request_timeout_ms = 10'000;  // without progress
  uint32_t piece_bytes =
      1u << 20;         // per read; a multiple of the digest range, at most wire::kMaxTransferBytes
  uint32_t window = 4;  // reads under way per sync
  CopyPace* pace = nullptr;  // keeps copies out of the way of clients; may be null, else outlives the copier
};

class Copier {
 public:
  // Chunks up to this size are copied in groups, which have these bounds.
  static constexpr uint64_t kSmallBytes = 256u << 10;
  static constexpr size_t kMaxGroupSyncs = 64;
  static constexpr uint64_t kMaxGroupBytes = 4u << 20;

  Copier(DiskSet* disks, net::DataClient* peers, const Clock* clock, CopierOptions options);

  SyncOutcome Sync(const SyncTask& task);
  // One outcome per task. Small chunks are read all at once and without digests, and share one data sync.
  std::vector<SyncOutcome> SyncGroup(std::span<const SyncTask> tasks);
  void Stop();
  void SetRate(uint64_t bytes_per_second) { limiter_.SetRate(bytes_per_second); }
  // The chunks whose running sync got an answer from a source, or read its own replica, since the last call.
  std::vector<ChunkId> TakeAdvancing();

 private:
  class Run;
  // The chunks of these runs are in running_.
  void RunTogether(std::span<Run* const> runs);
  void NoteAdvance(ChunkId chunk);

  DiskSet* const disks_;
  net::DataClient* const peers_;
  const Clock* const clock_;
  const CopierOptions options_;
  RateLimiter limiter_;
  net::TransferWindow window_;  // of all syncs, so that heartbeats do not queue behind them

  std::mutex mu_;
  std::condition_variable ended_;
  // Guarded by mu_; of the Sync that runs, set when somebody waits to take its place.
  std::unordered_map<ChunkId, std::atomic<bool>*> running_;
  std::unordered_set<ChunkId> advancing_;  // guarded by mu_; among running_
  FamilyTurns families_;                   // guarded by mu_
};

}  // namespace cairn::chunkserver
