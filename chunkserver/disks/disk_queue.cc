#include "chunkserver/disks/disk_queue.h"

#include <pthread.h>

#include <algorithm>
#include <utility>

#include "common/clock.h"

namespace cairn::chunkserver {
namespace {

constexpr size_t kShortTaskBytes = size_t{64} << 10;  // smaller writes only reach the page cache
constexpr int64_t kShortTaskNanos = kNanosPerMilli;
// A disk counts as slow while more than a fifth of its short tasks are. A single one may just have been
// preempted.
constexpr int kSlowTaskPenalty = 4;
constexpr int kSlowDiskPenalty = 3 * kSlowTaskPenalty;

}  // namespace

DiskQueue::DiskQueue(std::function<Status()> hang) : hang_(std::move(hang)), thread_([this] { Run(); }) {}

DiskQueue::~DiskQueue() {
  WaitUntilIdle();
  {
    const MutexLock lock(mu_);
    stopping_ = true;
  }
  work_.NotifyOne();
  thread_.join();
}

bool DiskQueue::Submit(Task task, const Volunteer& volunteer) {
  mu_.lock();
  // Under the lock, or the task could slip in just after RefuseIfHung.
  if (const Status hang = hang_(); !hang.ok()) {
    mu_.unlock();
    task.run(hang);
    return true;
  }
  ++requests_;
  bytes_ += task.bytes;
  if (task.chunk) ++tasks_of_chunk_[task.chunk];
  std::deque<Task>* tasks = waiting_.Peek(task.connection);
  if (tasks == nullptr) tasks = &waiting_.Put(task.connection);
  tasks->push_back(std::move(task));
  bool wake = false;
  if (runner_ == Runner::kNobody) {
    wake = !NextIsShort() || !volunteer();
    runner_ = wake ? Runner::kThread : Runner::kVolunteer;
  }
  const bool room = !Full();
  mu_.unlock();
  if (wake) work_.NotifyOne();
  return room;
}

bool DiskQueue::NextIsShort() const {
  return penalty_ < kSlowDiskPenalty && !waiting_.empty() &&
         waiting_.begin()->second.front().bytes < kShortTaskBytes;
}

void DiskQueue::RunShortTasks() {
  const int64_t until_ns = SystemClock::Get()->NowNanos() + kShortTaskNanos;
  const MutexLock lock(mu_);
  while (NextIsShort() && SystemClock::Get()->NowNanos() < until_ns) RunNext();
  runner_ = waiting_.empty() ? Runner::kNobody : Runner::kThread;
  (waiting_.empty() ? idle_ : work_).NotifyAll();
}

void DiskQueue::Run() {
  pthread_setname_np(pthread_self(), "write");
  const MutexLock lock(mu_);
  while (!stopping_) {
    if (runner_ == Runner::kThread) {
      while (!waiting_.empty()) RunNext();
      runner_ = Runner::kNobody;
      idle_.NotifyAll();
    }
    work_.Wait(mu_);
  }
}

DiskQueue::Task DiskQueue::TakeNext() {
  std::deque<Task>& tasks = waiting_.begin()->second;
  Task task = std::move(tasks.front());
  tasks.pop_front();
  if (tasks.empty()) waiting_.Erase(task.connection);
  return task;
}

void DiskQueue::RunNext() {
  Task task = TakeNext();
  mu_.unlock();
  const int64_t began_ns = SystemClock::Get()->NowNanos();
  std::exchange(task.run, nullptr)(Status::Ok());
  const bool quick = SystemClock::Get()->NowNanos() - began_ns < kShortTaskNanos;
  mu_.lock();
  waiting_.Touch(task.connection);
  if (task.bytes < kShortTaskBytes) {
    penalty_ = std::clamp(penalty_ + (quick ? -1 : kSlowTaskPenalty), 0, 2 * kSlowDiskPenalty);
  }
  Retire(task);
}

void DiskQueue::Retire(const Task& task) {
  --requests_;
  bytes_ -= task.bytes;
  if (task.chunk && --tasks_of_chunk_[task.chunk] == 0) tasks_of_chunk_.erase(task.chunk);
  if (Full()) return;
  for (const auto& notify : room_waiters_) notify();
  room_waiters_.clear();
}

void DiskQueue::AwaitRoom(std::function<void()> notify) {
  const MutexLock lock(mu_);
  if (Full()) {
    room_waiters_.push_back(std::move(notify));
  } else {
    notify();
  }
}

void DiskQueue::RefuseIfHung() {
  const Status hang = hang_();
  if (hang.ok()) return;
  std::vector<Task> refused;
  {
    const MutexLock lock(mu_);
    while (!waiting_.empty()) refused.push_back(TakeNext());
  }
  for (Task& task : refused) std::exchange(task.run, nullptr)(hang);
  const MutexLock lock(mu_);
  for (const Task& task : refused) Retire(task);
  idle_.NotifyAll();
}

void DiskQueue::WaitUntilIdle() {
  const MutexLock lock(mu_);
  while (runner_ != Runner::kNobody || requests_ > 0) idle_.Wait(mu_);
}

DiskQueueDepth DiskQueue::depth() const {
  const MutexLock lock(mu_);
  return {requests_, bytes_, tasks_of_chunk_.size()};
}

}  // namespace cairn::chunkserver
