// Carries one connection's requests to the disks' queues, and their completions back to its event loop.
//
//   disk = dispatcher->Route(chunk, absent);
//   dispatcher->Submit(*disk, {chunk}, bytes, work);   // work runs at the disk and returns a completion
//
// While changes of a chunk are pending, Route keeps naming their queue, so the order holds even if the chunk
// moves to another disk. Completions run in the order of their delivery.
//
// Thread-safety: Deliver from any thread, the rest on the loop.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <unordered_map>
#include <vector>

#include "chunkserver/disks/disk_set.h"
#include "chunkserver/service/loop_stand_in.h"
#include "common/mutex.h"
#include "common/net/event_loop.h"

namespace cairn::chunkserver {

class DiskDispatcher : public std::enable_shared_from_this<DiskDispatcher> {
 public:
  using Completion = std::function<void()>;
  using Work = std::function<Completion(const Status& refusal)>;  // as DiskQueue::Task; may return null

  // `progress` runs after each batch of completions. Queued work keeps `slot`, the connection's place at the
  // server, so that reconnecting does not get around a full queue.
  DiskDispatcher(net::EventLoop* loop, LoopStandIn* stand_in, DiskSet* disks, std::weak_ptr<void> slot,
                 std::function<void()> progress);

  Result<uint32_t> Route(ChunkId chunk, DiskSet::Absent absent);
  bool Pending(ChunkId chunk) const { return pending_.contains(chunk); }
  // `changed`: the chunks that the work changes. `bytes`: the memory that it holds.
  void Submit(uint32_t disk, std::vector<ChunkId> changed, size_t bytes, Work work);
  void Deliver(Completion completion, size_t reply_bytes = 0);
  // A sync follows the chunk's pending changes: their completions wait briefly, to share one packet with it.
  void HoldForSync(ChunkId chunk);
  // A queue that this connection uses is full.
  bool blocked() const { return full_queues_ > 0; }

 private:
  struct Changes {
    uint32_t disk = 0;
    size_t count = 0;
  };
  struct Delivery {
    std::vector<ChunkId> changed;
    Completion completion;
  };
  enum class More : bool { kNo, kFollows };

  void Enqueue(Delivery delivery, More more);
  void RunCompletions();

  net::EventLoop* const loop_;
  LoopStandIn* const stand_in_;
  DiskSet* const disks_;
  const std::weak_ptr<void> slot_;
  const std::function<void()> progress_;
  std::unordered_map<ChunkId, Changes> pending_;
  size_t full_queues_ = 0;
  net::EventLoop::TimerId hold_timer_ = 0;
  std::atomic<size_t> queued_{0};

  Mutex mu_;
  std::vector<Delivery> delivered_ CAIRN_GUARDED_BY(mu_);
  bool scheduled_ CAIRN_GUARDED_BY(mu_) = false;
  ChunkId held_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::chunkserver
