#include "chunkserver/service/disk_dispatcher.h"

#include <utility>

namespace cairn::chunkserver {
namespace {

// Nearly every data sync takes less; a shorter time would often wake the loop for nothing.
constexpr int64_t kHoldForSyncNanos = 10 * kNanosPerMilli;
// Such a request is part of a stream, so more follows even if none is queued yet.
constexpr size_t kStreamingBytes = 256u << 10;

}  // namespace

DiskDispatcher::DiskDispatcher(net::EventLoop* loop, LoopStandIn* stand_in, DiskSet* disks,
                               std::weak_ptr<void> slot, std::function<void()> progress)
    : loop_(loop),
      stand_in_(stand_in),
      disks_(disks),
      slot_(std::move(slot)),
      progress_(std::move(progress)) {}

Result<uint32_t> DiskDispatcher::Route(ChunkId chunk, DiskSet::Absent absent) {
  if (const auto found = pending_.find(chunk); found != pending_.end()) return found->second.disk;
  return disks_->Route(chunk, absent);
}

void DiskDispatcher::Submit(uint32_t disk, std::vector<ChunkId> changed, size_t bytes, Work work) {
  for (const ChunkId chunk : changed) ++pending_.try_emplace(chunk, Changes{disk}).first->second.count;
  ++queued_;
  DiskQueue::Task task{.connection = this, .chunk = changed.empty() ? ChunkId{} : changed[0], .bytes = bytes};
  task.run = [self = shared_from_this(), slot = slot_.lock(), bytes, changed = std::move(changed),
              work = std::move(work)](const Status& refusal) mutable {
    Completion completion = work(refusal);
    const More more = --self->queued_ > 0 || bytes >= kStreamingBytes ? More::kFollows : More::kNo;
    if (completion || !changed.empty()) self->Enqueue({std::move(changed), std::move(completion)}, more);
  };
  DiskQueue& queue = disks_->queue(disk);
  if (queue.Submit(std::move(task), [&] { return stand_in_->Lend([&queue] { queue.RunShortTasks(); }); }))
    return;
  ++full_queues_;
  queue.AwaitRoom([self = shared_from_this()] {
    self->loop_->Post([self] {
      --self->full_queues_;
      self->progress_();
    });
  });
}

void DiskDispatcher::Deliver(Completion completion, size_t reply_bytes) {
  Enqueue({{}, std::move(completion)}, reply_bytes >= kStreamingBytes ? More::kFollows : More::kNo);
}

void DiskDispatcher::Enqueue(Delivery delivery, More more) {
  {
    const MutexLock lock(mu_);
    const bool held = delivery.changed.size() == 1 && delivery.changed[0] == held_;
    delivered_.push_back(std::move(delivery));
    if (held || std::exchange(scheduled_, true)) return;
  }
  auto run = [self = shared_from_this()] { self->RunCompletions(); };
  // Sending from this thread saves a wake-up, but would keep the disk waiting and cost a packet per reply.
  if (more == More::kFollows || loop_->InLoopThread()) {
    loop_->Post(std::move(run));
  } else {
    loop_->RunOrPost(std::move(run));
  }
}

void DiskDispatcher::HoldForSync(ChunkId chunk) {
  if (hold_timer_ != 0 || pending_.size() != 1 || !Pending(chunk)) return;
  hold_timer_ = loop_->AddTimer(loop_->clock()->NowNanos() + kHoldForSyncNanos,
                                [self = shared_from_this()] { self->RunCompletions(); });
  const MutexLock lock(mu_);
  held_ = chunk;
}

void DiskDispatcher::RunCompletions() {
  std::vector<Delivery> delivered;
  {
    const MutexLock lock(mu_);
    delivered.swap(delivered_);
    scheduled_ = false;
    held_ = {};
  }
  loop_->CancelTimer(std::exchange(hold_timer_, 0));
  for (const Delivery& delivery : delivered) {
    for (const ChunkId chunk : delivery.changed) {
      if (--pending_[chunk].count == 0) pending_.erase(chunk);
    }
    if (delivery.completion) delivery.completion();
  }
  progress_();
}

}  // namespace cairn::chunkserver
