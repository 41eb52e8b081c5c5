// Sends seals and counts their replies, and closes chunks that have become idle.
//
// A replica refuses an epoch that it has sealed. A chunk that is sealed while the lease stays is therefore
// announced again before its next write, and the master, which is told of the seal first, opens it in a fresh
// epoch.
//
// Members beyond W get 200 ms to confirm, so that healthy replicas need no repair. One that is still
// receiving gets up to 10 s, or 1 s if a caller waits. One that misses this is not awaited for the next 5 s.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/io/server_directory.h"
#include "client/layout/layout_cache.h"
#include "client/layout/lease_state.h"
#include "client/write/announcer.h"
#include "client/write/chunk_state.h"
#include "client/write/chunk_table.h"
#include "client/write/commit_tracker.h"
#include "client/write/laggard_pacer.h"
#include "client/write/membership.h"
#include "client/write/seal_gatherer.h"
#include "client/write/send_window.h"
#include "client/write/tail_keeper.h"
#include "client/write/take_back.h"
#include "client/write/write_budget.h"
#include "client/write/write_events.h"
#include "client/write/write_status.h"
#include "common/wire/messages.h"

namespace cairn::client {

class Sealer {
 public:
  Sealer(const FileDataOptions& options, const ServerDirectory& servers, SealGatherer& gatherer,
         FileMonitor& monitor, WriteEvents& events, const LeaseState& lease, LayoutCache& layout,
         ChunkTable& chunks, WriteBudget& budget, CommitTracker& commits, TailKeeper& tails,
         Announcer& announcer, Membership& membership, TakeBack& take_back, LaggardPacer& pacer,
         SendWindow& window);

  // See FileData::SealIdle.
  IdleSeals SealIdle(int64_t idle_ms) CAIRN_REQUIRES(FileRole::kLock);
  // Counts a small read of an open chunk, and seals it after many without a write.
  void SealForReads(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  // Sends the seal requests that the chunks' writers have ready.
  void SendSeals(std::span<const uint64_t> indexes) CAIRN_REQUIRES(FileRole::kLock);
  void SendSeals(const ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock) { SendSeals({&chunk.index, 1}); }
  // When a request last advanced towards a member that has not confirmed the seal. See
  // Membership::MovedNanos.
  int64_t MovedNanos(const ChunkState& chunk, int64_t asked_ns) const CAIRN_REQUIRES(FileRole::kLock);
  // Whether such a member is only behind on a full link. Closing the chunk without it would cost a repair.
  bool MemberIsCatchingUp(const ChunkState& chunk) const CAIRN_REQUIRES(FileRole::kLock);
  // Closes an idle chunk that W members have sealed, once the others have had their time.
  void FinishIfOverdue(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  // Whether all writes are confirmed and sealed by a quorum. With `settled`, also by every other replica that
  // is expected to answer soon.
  bool AllSealed(bool settled) const CAIRN_REQUIRES(FileRole::kLock);
  // Accounts for the space that the master will charge for this seal.
  void NoteSealed(ChunkState& chunk, SealedChunk* seal) CAIRN_REQUIRES(FileRole::kLock);

 private:
  void OnSealReply(ServerId server, const std::vector<wire::SealItem>& items, const Status& status,
                   std::span<const wire::ReplicaItem> replies) CAIRN_EXCLUDES(FileRole::kLock);
  // Begins or ends the seal of a written chunk. True: it is closed.
  bool SealChunk(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  bool SealOverdue(const ChunkState& chunk) const CAIRN_REQUIRES(FileRole::kLock);
  // The seal goes into the next commit, and the chunk is only read until it is opened again.
  void FinishIdleSeal(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);

  const FileDataOptions& options_;
  const ServerDirectory& servers_;
  SealGatherer& gatherer_;
  FileMonitor& monitor_;
  WriteEvents& events_;
  const LeaseState& lease_;
  LayoutCache& layout_;
  ChunkTable& chunks_;
  WriteBudget& budget_;
  CommitTracker& commits_;
  TailKeeper& tails_;
  Announcer& announcer_;
  Membership& membership_;
  TakeBack& take_back_;
  LaggardPacer& pacer_;
  SendWindow& window_;
};

}  // namespace cairn::client
