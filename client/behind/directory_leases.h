// The directories in which this mount may queue changes, and the inode numbers that it may give out. It asks
// for a directory's write lease after a few changes there, lowers the lease when the directory is idle, and
// makes a recall wait for the queue. The lease cache stays the owner of the leases themselves.
//
// Thread-safety: any thread. Its state is guarded by the queue's mutex.
#pragma once

#include <cstdint>
#include <functional>
#include <unordered_map>
#include <unordered_set>

#include "client/behind/change_queue.h"
#include "client/cache/lease_cache.h"
#include "client/files/master_calls.h"
#include "client/files/recall_handler.h"
#include "client/files/shutdown_state.h"
#include "common/lru.h"

namespace cairn::client {

class DirectoryLeases final : public QueuedWork {
 public:
  struct Ports {
    ChangeQueue* queue;
    Session* session;
    LeaseCache* cache;
    MasterCalls* master;
    const ShutdownState* shutdown;
    const Clock* clock;
    ServiceRules rules;
  };
  struct Held {
    bool removals_only = false;
    uint64_t chunk_bytes = 0;  // of new files
    int64_t used_ns = 0;
  };

  explicit DirectoryLeases(const Ports& ports) : ports_(ports), queue_(*ports.queue) {}

  // Null unless changes in it may be queued now. Counts as a use.
  const Held* Use(InodeId directory) CAIRN_REQUIRES(queue_.mu);
  // A change is wanted there. Asks the master if that promises to pay, and returns whether to try Use again.
  bool Want(const Caller& caller, InodeId directory) CAIRN_EXCLUDES(queue_.mu);
  // For a lease under which nothing is to be queued.
  bool AskOnly(const Caller& caller, InodeId directory) CAIRN_EXCLUDES(queue_.mu);
  // Its lease comes with the queued mkdir.
  void AddNew(InodeId directory, Held held) CAIRN_REQUIRES(queue_.mu) { held_[directory] = held; }

  bool HasInodes() const CAIRN_REQUIRES(queue_.mu) { return next_inode_ < end_inode_; }
  InodeId TakeInode() CAIRN_REQUIRES(queue_.mu) { return InodeId(next_inode_++); }
  // Drains the queue first, since the master keeps one range. `directory` is held.
  bool ReserveInodes(const Caller& caller, InodeId directory) CAIRN_EXCLUDES(queue_.mu);

  // Lowers the leases of directories without queued changes: those that are idle, or all. Does not wait.
  enum class Which : bool { kIdle, kAll };
  void Lower(Which which) CAIRN_EXCLUDES(queue_.mu);
  // After a discard, nothing is queued for a while.
  void StandBack() CAIRN_EXCLUDES(queue_.mu);
  void Forget(InodeId directory) CAIRN_REQUIRES(queue_.mu) { held_.erase(directory); }
  // Also true of a lease that the cache has ignored because its recall came first, as after a failover.
  bool Unreturned(InodeId directory) CAIRN_EXCLUDES(queue_.mu);
  size_t count() CAIRN_EXCLUDES(queue_.mu);

  void OnGreeted(const proto::HelloReply& reply) override;
  bool OnRecall(const proto::RecallItem& item) override;
  bool AwaitQueued(const proto::RecallItem& item) override;
  bool EndedWhole(InodeId inode) override;

 private:
  struct Wish {
    int changes = 0;
    int64_t last_ns = 0;
    int64_t withheld_until_ns = 0;
  };

  bool Ask(const Caller& caller, InodeId directory, uint32_t inodes) CAIRN_EXCLUDES(queue_.mu);
  void Withhold(InodeId directory) CAIRN_REQUIRES(queue_.mu);
  Wish& WishOf(InodeId directory) CAIRN_REQUIRES(queue_.mu);
  // The change that a recall of the inode waits for; 0: none.
  uint64_t AwaitedBy(InodeId inode) CAIRN_REQUIRES(queue_.mu);

  const Ports ports_;
  ChangeQueue& queue_;
  std::unordered_map<InodeId, Held> held_ CAIRN_GUARDED_BY(queue_.mu);
  std::unordered_multiset<InodeId> asked_ CAIRN_GUARDED_BY(queue_.mu);
  std::unordered_map<InodeId, uint64_t> discards_at_recall_ CAIRN_GUARDED_BY(queue_.mu);
  Lru<InodeId, Wish> wishes_ CAIRN_GUARDED_BY(queue_.mu);
  int64_t used_ns_ CAIRN_GUARDED_BY(queue_.mu) = 0;  // of any directory
  int64_t back_until_ns_ CAIRN_GUARDED_BY(queue_.mu) = 0;
  int64_t grace_until_ns_ CAIRN_GUARDED_BY(queue_.mu) = 0;
  bool master_can_ CAIRN_GUARDED_BY(queue_.mu) = false;
  uint64_t session_ CAIRN_GUARDED_BY(queue_.mu) = 0;
  uint64_t next_inode_ CAIRN_GUARDED_BY(queue_.mu) = 0;
  uint64_t end_inode_ CAIRN_GUARDED_BY(queue_.mu) = 0;
  uint32_t inodes_to_ask_ CAIRN_GUARDED_BY(queue_.mu) = 4096;  // grows, so that short mounts waste few
  bool reserving_ CAIRN_GUARDED_BY(queue_.mu) = false;
};

}  // namespace cairn::client
