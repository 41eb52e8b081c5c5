// Bounds what a file keeps for members that lag behind the quorum: first by holding new mutations back for a
// limited time, then by leaving those members out.
//
// By default a file keeps 64 MiB and all files about 96 MiB; both follow the machine's memory and cores.
// Holding back starts at half of the file's limit, or at a second of lag on a slow link, and lets a healthy
// member catch up.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/io/server_directory.h"
#include "client/io/transport.h"
#include "client/write/chunk_state.h"
#include "client/write/chunk_table.h"
#include "client/write/membership.h"
#include "client/write/write_budget.h"

namespace cairn::client {

class LaggardPacer {
 public:
  LaggardPacer(const FileDataOptions& options, const ServerDirectory& servers, Transport& transport,
               FileMonitor& monitor, ChunkTable& chunks, WriteBudget& budget, Membership& membership);

  // Whether to wait for members that lag behind the quorum. On a busy machine healthy replicas drift apart by
  // more than what can be kept for them; dropping them would cost a repair each. A member that stands still
  // is not waited for, nor is one that is slower than the others for good: the allowance ends that. Callers
  // that wait for the quorum are never held back.
  bool Paced(const SharedWindow::Share& share) CAIRN_REQUIRES(FileRole::kLock);
  // If the file or the client keeps too much for slow members, those that hold the oldest bytes are left out
  // of their chunks.
  void DropLaggards() CAIRN_REQUIRES(FileRole::kLock);
  // Drops a server from this chunk if it is known to be slow and has its limit of bytes in flight, over all
  // files. It would be dropped later anyway, after wasting memory and bandwidth.
  void LeaveOutSlow(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  // Brackets a wait for the quorum.
  void BeginFlush() CAIRN_REQUIRES(FileRole::kLock) { ++flushes_; }
  void EndFlush() CAIRN_REQUIRES(FileRole::kLock) { --flushes_; }
  bool flushing() const CAIRN_REQUIRES(FileRole::kLock) { return flushes_ != 0; }

 private:
  uint64_t ClientLimitBytes() const { return options_.laggard_bytes * 3 / 2; }
  bool QueueIsFull(ServerId server) const;
  bool KeepsTooMuch() const CAIRN_REQUIRES(FileRole::kLock);
  bool LaggardGoesOn(int64_t since_ns, bool slow_link) const CAIRN_REQUIRES(FileRole::kLock);

  const FileDataOptions& options_;
  const ServerDirectory& servers_;
  Transport& transport_;
  FileMonitor& monitor_;
  ChunkTable& chunks_;
  WriteBudget& budget_;
  Membership& membership_;

  int64_t paced_since_ns_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;     // 0: sending is not held back
  int64_t pace_earned_ns_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;     // since when the allowance grows
  int64_t pace_allowance_ns_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;  // how much longer it may be held back
  uint32_t flushes_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
};

}  // namespace cairn::client
