// Prepares giving the write lease back: refuses further writes, sends what is buffered, and waits until every
// chunk opened under the lease is sealed.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/io/transport.h"
#include "client/layout/lease_state.h"
#include "client/write/announcer.h"
#include "client/write/chunk_table.h"
#include "client/write/commit_tracker.h"
#include "client/write/laggard_pacer.h"
#include "client/write/membership.h"
#include "client/write/pending_commit.h"
#include "client/write/seal_gatherer.h"
#include "client/write/sealer.h"
#include "client/write/send_window.h"
#include "client/write/stall_clock.h"
#include "client/write/tail_keeper.h"
#include "client/write/write_budget.h"
#include "client/write/write_buffer.h"
#include "client/write/write_failures.h"

namespace cairn::client {

class LeaseCloser {
 public:
  LeaseCloser(const FileDataOptions& options, Transport& transport, SealGatherer& gatherer,
              FileMonitor& monitor, LeaseState& lease, ChunkTable& chunks, WriteBudget& budget,
              CommitTracker& commits, TailKeeper& tails, WriteBuffer& buffer, WriteFailures& failures,
              Announcer& announcer, Membership& membership, LaggardPacer& pacer, SendWindow& window,
              Sealer& sealer, StallClock& stalls);

  // See FileData::FlushAndSeal.
  Result<PendingCommit> FlushAndSeal(const std::function<void(uint64_t dirty)>& progress)
      CAIRN_REQUIRES(FileRole::kLock);

 private:
  void StartSeals() CAIRN_REQUIRES(FileRole::kLock);
  void FinishSeals() CAIRN_REQUIRES(FileRole::kLock);
  void NoteLateSeals() CAIRN_REQUIRES(FileRole::kLock);
  bool GraceIsOver(int64_t waited_ns) CAIRN_REQUIRES(FileRole::kLock);
  // The outcome, once no seal has advanced for the write timeout.
  std::optional<Status> SealTimeout(int64_t flushed_ns, int64_t* progress_ns) CAIRN_REQUIRES(FileRole::kLock);
  Status WaitSealed(uint64_t attachment, const std::function<void(uint64_t)>& progress)
      CAIRN_REQUIRES(FileRole::kLock);

  const FileDataOptions& options_;
  Transport& transport_;
  SealGatherer& gatherer_;
  FileMonitor& monitor_;
  LeaseState& lease_;
  ChunkTable& chunks_;
  WriteBudget& budget_;
  CommitTracker& commits_;
  TailKeeper& tails_;
  WriteBuffer& buffer_;
  WriteFailures& failures_;
  Announcer& announcer_;
  Membership& membership_;
  LaggardPacer& pacer_;
  SendWindow& window_;
  Sealer& sealer_;
  StallClock& stalls_;
};

}  // namespace cairn::client
