// Answers the master's recalls: drops the kernel's caches, closes the file's gate, flushes and seals, and
// returns the lease together with the last commit.
//
// Why a recall cannot deadlock (see also open_file.h):
//   - It runs in a worker, never in a request's thread and never in the session's reader.
//   - It waits for operations *inside* the gate. These hold the lease; they wait for chunkservers, and for
//     answers that the master gives to a lease holder without recalling anything (announce, layout,
//     chunk_trouble, write_back, truncation).
//   - It does not wait for operations outside the gate, which may wait for the master to finish what the
//     recall is for.
//   - It waits for the rest of a split append with a bound, and with the gate open (append_hold.h).
//   - It waits for mapped pages while they can be written under the lease, with the gate open.
//   - Otherwise it waits for the kernel with a bound. Invalidating pages waits for locked pages, and a page
//   may be
//     locked by a write of this very mount that waits for the master (then 20 ms; its page is written under
//     the new lease, and dropped after it). Names are dropped without a lock, or waited out
//     (fuse/kernel_cache.h).
//   - Names are invalidated after they left the cache, pages before the lease is given back and, if an
//     operation entered since, once more.
//
// Thread-safety: any thread; no lock of a file is taken under mu_.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <set>
#include <tuple>
#include <unordered_map>

#include "client/cache/lease_cache.h"
#include "client/files/access_times.h"
#include "client/files/client_rules.h"
#include "client/files/commit_sender.h"
#include "client/files/kernel_invalidator.h"
#include "client/files/lease_evictor.h"
#include "client/files/open_file.h"
#include "client/files/open_file_table.h"
#include "client/files/open_holds.h"
#include "client/files/shutdown_state.h"
#include "client/io/scheduler.h"
#include "client/session/session.h"
#include "common/mutex.h"

namespace cairn::client {

// Changes that a mount has queued under a lease (client/behind). The first two are called by the session's
// reader, and must not block.
class QueuedWork {
 public:
  virtual ~QueuedWork() = default;
  virtual void OnGreeted(const proto::HelloReply& reply) = 0;
  // Nothing more is queued under the lease. True if its return will have to wait.
  virtual bool OnRecall(const proto::RecallItem& item) = 0;
  // For a bounded time. False: the changes are being discarded.
  virtual bool AwaitQueued(const proto::RecallItem& item) = 0;
  // Afterwards: it is a directory that was being made or leased, and none of its changes is lost. The cache
  // does not have a lease whose recall came first.
  virtual bool EndedWhole(InodeId inode) = 0;
};

class RecallHandler {
 public:
  // A recalled write lease that is in use stays until `burst` after its grant, as long as operations are less
  // than `burst_gap` apart.
  struct Options {
    std::chrono::microseconds burst{};
    std::chrono::microseconds burst_gap{};
    const DataCounters* counters = nullptr;  // show whether the mount's writes advance; may be null
  };

  RecallHandler(Session* session, LeaseCache* cache, ShutdownState* shutdown, OpenFileTable* files,
                OpenHolds* holds, KernelInvalidator* kernel, AccessTimeTracker* access_times,
                CommitSender* commits, LeaseEvictor* evictor, Scheduler* workers, ClientRules rules,
                Options options);

  // Before the session starts.
  void SetQueuedWork(QueuedWork* queued) { queued_ = queued; }
  void OnGreeted(const proto::HelloReply& reply) {
    if (queued_ != nullptr) queued_->OnGreeted(reply);
  }
  // Marks the leases as recalled and hands them to the workers. Does not block.
  void OnRecall(const proto::Recall& recall);
  // Finishes the recalls of write leases. Call it after the last OnRecall.
  void Stop() { flushers_.reset(); }
  // Call before the session ends. The master would fence a flush under way, which then waits until it gives
  // up.
  void AwaitFlushes() const;
  // Recalls so far, without repeats.
  uint64_t count() const { return count_.load(std::memory_order_relaxed); }

  bool idle() {
    const MutexLock lock(mu_);
    return running_recalls_.empty() && flushing_ == 0;
  }

 private:
  struct AnsweredRecall {
    proto::LeaseMode keep;
    proto::RecallReply answer;
  };

  // False when the same recall is under way already, or was answered (then it is answered again).
  bool BeginRecall(const proto::RecallItem& item) CAIRN_EXCLUDES(mu_);
  // Completes and sends the answer. Returns what Session::SendRecallReply does.
  uint64_t FinishRecall(const proto::RecallItem& item, proto::RecallReply answer) CAIRN_EXCLUDES(mu_);
  void HandleRecall(const proto::RecallItem& item);
  // Whether the cache stays valid under the lease once it is lowered.
  bool MayReadOn(const proto::RecallItem& item);
  // A function of the dirty bytes left, which reports to the master once a second.
  std::function<void(uint64_t)> ProgressReporter(OpenFile& file, const proto::RecallItem& item);
  void LetBurstGoOn(OpenFile& file, const proto::RecallItem& item);
  void LetReaderGoOn(OpenFile& file, const proto::RecallItem& item);
  // Ends the file's lease and answers.
  void ReturnLease(const FilePtr& file, const proto::RecallItem& item);
  // Behind the closed gate: flushes and seals. The item has a write lease if there is something to commit.
  CommitItem LastCommit(const FilePtr& file, const proto::RecallItem& item,
                        const std::function<void(uint64_t)>& progress);
  // Returns FileLease::entered as it was before the last pass.
  uint64_t DropPagesUnderLease(const FilePtr& file);

  Session* const session_;
  LeaseCache* const cache_;
  ShutdownState* const shutdown_;
  OpenFileTable* const files_;
  OpenHolds* const holds_;
  KernelInvalidator* const kernel_;
  AccessTimeTracker* const access_times_;
  CommitSender* const commits_;
  LeaseEvictor* const evictor_;
  Scheduler* const workers_;
  const ClientRules rules_;
  const Options options_;
  QueuedWork* queued_ = nullptr;
  std::atomic<uint64_t> count_{0};
  std::atomic<int> flushing_{0};  // unanswered recalls of write leases

  Mutex mu_;
  // By inode, lease number and mode to keep.
  std::set<std::tuple<uint64_t, uint64_t, int>> running_recalls_ CAIRN_GUARDED_BY(mu_);
  // The newest per inode; bounded. A broken stream may swallow an answer; the master then asks again, and the
  // commit that went with the lease must be in every answer until one has arrived.
  std::unordered_map<uint64_t, AnsweredRecall> answered_recalls_ CAIRN_GUARDED_BY(mu_);
  std::deque<uint64_t> answered_order_ CAIRN_GUARDED_BY(mu_);

  // For write leases, whose flushes can take as long as an outage and must not hold up the other recalls.
  std::unique_ptr<Scheduler> flushers_;
};

}  // namespace cairn::client
