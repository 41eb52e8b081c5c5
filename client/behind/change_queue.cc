#include "client/behind/change_queue.h"

#include <algorithm>
#include <chrono>

#include "client/interrupt.h"

namespace cairn::client {
namespace {

constexpr int64_t kBatchNanos = 10 * kNanosPerMilli;
// Holds the master's core thread for some 30 ms.
constexpr size_t kBatchChanges = 512;
// A file that is attached while open has a synchronous close, so a young one is given time.
constexpr int64_t kYoungFileNanos = 50 * kNanosPerMilli;
constexpr std::chrono::milliseconds kQueuePoll{50};
constexpr std::chrono::milliseconds kQueueIdle{200};
constexpr int64_t kInheritedLossNanos = 10 * kNanosPerSecond;  // for as long as nothing is queued
constexpr size_t kMostLostInodes = 65'536;

}  // namespace

QueuedChange& ChangeQueue::Add(const Caller& caller) {
  if (changes_.empty() || changes_.size() == kBatchChanges) work_.NotifyAll();
  return changes_.emplace_back(
      QueuedChange{.number = next_++, .queued_ns = clock_->NowNanos(), .caller = caller});
}

QueuedChange* ChangeQueue::Untaken(uint64_t number) {
  return number > taken_ && failure_.ok() ? &changes_[number - changes_.front().number] : nullptr;
}

std::shared_ptr<QueuedFile> ChangeQueue::FileOf(Handle handle) {
  const auto found = files_.find(handle);
  return found == files_.end() ? nullptr : found->second;
}

uint64_t ChangeQueue::Hurry(uint64_t through) {
  if (through > hurry_through_) work_.NotifyAll();
  hurry_through_ = std::max(hurry_through_, through);
  if (retired_ < through) progressed_.WaitFor(mu, kQueuePoll);
  return progress_;
}

Status ChangeQueue::AwaitUntil(uint64_t hurry_through, const std::function<bool()>& over) {
  const int64_t timeout_ms = TimeLeftMs(timeout_ms_);
  uint64_t seen = progress_;
  for (int64_t since_ns = clock_->NowNanos(); !over();) {
    AboutToWait(Awaited::kMaster);
    Hurry(hurry_through);
    if (std::exchange(seen, progress_) != progress_) {
      since_ns = clock_->NowNanos();
      NoteThreadProgress();
    } else if (ThreadInterrupted()) {
      return {StatusCode::kInterrupted, "interrupted while waiting for queued changes"};
    } else if ((clock_->NowNanos() - since_ns) / kNanosPerMilli > timeout_ms) {
      ChargeFailedWait(timeout_ms);
      return {StatusCode::kTimeout, "the cluster does not take the queued changes; see `cairn status`"};
    }
  }
  return Status::Ok();
}

Status ChangeQueue::Await(uint64_t number) {
  return AwaitUntil(number, [&]() CAIRN_REQUIRES(mu) { return retired_ >= number; });
}

Status ChangeQueue::Drain() {
  const MutexLock lock(mu);
  return Await(newest());
}

Status ChangeQueue::TakeLoss(InodeId inode) {
  const MutexLock lock(mu);
  const bool lost = inode ? lost_.Erase(inode) : !std::exchange(lost_, {}).empty();
  if (!lost) return Status::Ok();
  return {StatusCode::kIoError, "queued changes were discarded: " + last_failure_.message()};
}

bool ChangeQueue::InheritLoss(InodeId directory, InodeId made) {
  const MutexLock lock(mu);
  if (lost_.Peek(directory) == nullptr || clock_->NowNanos() - discarded_ns_ > kInheritedLossNanos)
    return false;
  lost_.Put(made);
  if (lost_.size() > kMostLostInodes) lost_.PopOldest();
  return true;
}

void ChangeQueue::Fail(const Status& why) {
  if (failure_.ok() && !changes_.empty()) SetFailure(why);
  work_.NotifyAll();
}

void ChangeQueue::SetFailure(const Status& why) {
  failure_ = why;
  failed_ = !why.ok();
}

Status ChangeQueue::failure() {
  const MutexLock lock(mu);
  return failure_;
}

size_t ChangeQueue::Sendable(int64_t now_ns) {
  size_t count = 0;
  bool has_files = false;
  for (const QueuedChange& change : changes_) {
    using enum QueuedChange::Order;
    if (count == kBatchChanges || (change.order == kAfterCloses && has_files) ||
        (change.order == kReplaces && count > 0))
      break;
    if (change.file && !change.file->flushed && change.number > hurry_through_ &&
        now_ns - change.queued_ns < kYoungFileNanos)
      break;
    has_files |= change.file != nullptr;
    ++count;
  }
  return count;
}

std::vector<QueuedChange*> ChangeQueue::TakeBatch() {
  const MutexLock lock(mu);
  if (changes_.empty()) work_.WaitFor(mu, kQueueIdle);
  while (!changes_.empty() && failure_.ok()) {
    const int64_t now_ns = clock_->NowNanos();
    const int64_t wait_ns = changes_.front().queued_ns + kBatchNanos - now_ns;
    const bool due =
        wait_ns <= 0 || changes_.front().number <= hurry_through_ || changes_.size() >= kBatchChanges;
    const size_t count = due ? Sendable(now_ns) : 0;
    if (count == 0) {
      work_.WaitFor(mu, std::chrono::nanoseconds(due ? kBatchNanos : wait_ns));
      continue;
    }
    std::vector<QueuedChange*> batch;
    batch.reserve(count);
    for (size_t i = 0; i < count; ++i) batch.push_back(&changes_[i]);
    taken_ = batch.back()->number;
    advanced_ns_ = now_ns;
    return batch;
  }
  return {};
}

void ChangeQueue::NoteProgress() {
  ++progress_;
  advanced_ns_ = clock_->NowNanos();
  progressed_.NotifyAll();
}

void ChangeQueue::Retire(size_t count) {
  const MutexLock lock(mu);
  for (; count > 0; --count) {
    overlay_.Retire(changes_.front());
    retired_ = changes_.front().number;
    changes_.pop_front();
    NoteProgress();
  }
  if (changes_.empty()) SetFailure(Status::Ok());  // they made it after all
}

ChangeQueue::Discarded ChangeQueue::BeginDiscard() {
  const MutexLock lock(mu);
  for (const QueuedChange& change : changes_) {
    for (const InodeId inode : change.inodes) lost_.Put(inode);
    if (!change.file || change.file->state == QueuedFile::State::kAttached) continue;
    change.file->state = QueuedFile::State::kDiscarded;
    change.file->data = {};
    if (change.file->closed) files_.erase(change.file->handle);
  }
  while (lost_.size() > kMostLostInodes) lost_.PopOldest();
  last_failure_ = failure_;
  discarded_ns_ = clock_->NowNanos();
  bytes_ = 0;
  return {std::exchange(changes_, {}), overlay_.TakeAll()};
}

void ChangeQueue::EndDiscard(const Discarded& discarded, std::vector<std::string> descriptions) {
  constexpr size_t kShownDiscards = 20;
  const MutexLock lock(mu);
  discarded_ += discarded.changes.size();
  descriptions.resize(std::min(descriptions.size(), kShownDiscards));
  last_discarded_ = std::move(descriptions);
  taken_ = retired_ = newest();
  SetFailure(Status::Ok());
  NoteProgress();
}

void ChangeQueue::AddStats(ClientStats* stats) {
  const MutexLock lock(mu);
  stats->queued_changes = changes_.size();
  stats->queued_bytes = bytes_;
  stats->changes_written_behind = retired_ - discarded_;
  stats->changes_discarded = discarded_;
  stats->last_discarded = last_discarded_;
  stats->discard_reason = last_failure_.message();
}

}  // namespace cairn::client
