// The requests that wait to change one disk, and the thread that runs them one at a time.
//
// Each connection's tasks run in order, and connections take turns, so a small write does not wait behind
// another client's backlog. A full queue still accepts a task: its submitter then stops reading from the
// connection until told that there is room. Only a hung disk refuses.
//
// Thread-safety: all methods may be called from any thread.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <thread>
#include <unordered_map>
#include <vector>

#include "common/ids.h"
#include "common/lru.h"
#include "common/memory_limit.h"
#include "common/mutex.h"
#include "common/status.h"

namespace cairn::chunkserver {

struct DiskQueueDepth {
  size_t requests = 0;  // including the running one
  size_t bytes = 0;
  size_t chunks = 0;  // that these requests change
};

class DiskQueue {
 public:
  static constexpr size_t kMaxRequests = 8192;
  static constexpr size_t kMaxBytes = size_t{64} << 20;

  struct Task {
    const void* connection = nullptr;
    ChunkId chunk;  // that it changes, if any
    size_t bytes = 0;
    // Runs once. Given an error it must not touch the disk, and may be on any thread.
    std::function<void(const Status& refusal)> run;
  };
  // Offers the submitter's own thread. True: it will call RunShortTasks soon. Must not call the queue.
  using Volunteer = std::function<bool()>;

  // `hang` returns an error while the disk is hung, without blocking.
  explicit DiskQueue(std::function<Status()> hang);
  ~DiskQueue();  // runs what is queued

  // False: the queue is full now. `volunteer` is asked if the disk is idle and the task probably takes less
  // time than waking the queue's thread.
  [[nodiscard]] bool Submit(Task task, const Volunteer& volunteer);
  void RunShortTasks();
  // Calls `notify` once, as soon as the queue is not full. It must not block or call the queue.
  void AwaitRoom(std::function<void()> notify);
  // Fails the waiting tasks if the disk is hung.
  void RefuseIfHung();
  void WaitUntilIdle();
  DiskQueueDepth depth() const;

 private:
  enum class Runner : uint8_t { kNobody, kThread, kVolunteer };

  void Run();
  void RunNext() CAIRN_REQUIRES(mu_);  // unlocks meanwhile
  Task TakeNext() CAIRN_REQUIRES(mu_);
  void Retire(const Task& task) CAIRN_REQUIRES(mu_);
  bool NextIsShort() const CAIRN_REQUIRES(mu_);
  bool Full() const CAIRN_REQUIRES(mu_) {
    return requests_ >= kMaxRequests || bytes_ >= WithinMemory(kMaxBytes, 32);
  }

  const std::function<Status()> hang_;
  mutable Mutex mu_;
  CondVar work_;
  CondVar idle_;
  Lru<const void*, std::deque<Task>> waiting_ CAIRN_GUARDED_BY(mu_);  // by connection, in order of turns
  std::unordered_map<ChunkId, size_t> tasks_of_chunk_ CAIRN_GUARDED_BY(mu_);
  std::vector<std::function<void()>> room_waiters_ CAIRN_GUARDED_BY(mu_);
  size_t requests_ CAIRN_GUARDED_BY(mu_) = 0;
  size_t bytes_ CAIRN_GUARDED_BY(mu_) = 0;
  int penalty_ CAIRN_GUARDED_BY(mu_) = 0;  // for short tasks that were slow
  Runner runner_ CAIRN_GUARDED_BY(mu_) = Runner::kNobody;
  bool stopping_ CAIRN_GUARDED_BY(mu_) = false;
  std::thread thread_;
};

}  // namespace cairn::chunkserver
