// Lends an event loop's thread to a task that rarely blocks, and serves the loop on a second thread if it
// does.
//
// Handing a small append to another thread costs more than the append. The stand-in polls while such tasks
// keep coming, so they need no system call, and takes over within two periods.
//
// Thread-safety: Lend on the loop; destroy after the last lent task has started.
#pragma once

#include <chrono>
#include <cstdint>
#include <thread>

#include "common/mutex.h"
#include "common/net/event_loop.h"

namespace cairn::chunkserver {

class LoopStandIn {
 public:
  explicit LoopStandIn(net::EventLoop* loop);
  ~LoopStandIn();

  // Runs `task` after this round of the loop. False: the thread is not available.
  [[nodiscard]] bool Lend(net::EventLoop::Task task);

 private:
  static constexpr std::chrono::milliseconds kPeriod{4};

  void Run();

  net::EventLoop* const loop_;
  Mutex mu_;
  CondVar wake_;
  uint64_t started_ CAIRN_GUARDED_BY(mu_) = 0;  // tasks
  bool lent_ CAIRN_GUARDED_BY(mu_) = false;
  bool polling_ CAIRN_GUARDED_BY(mu_) = true;
  bool stopping_ CAIRN_GUARDED_BY(mu_) = false;
  std::thread thread_;
};

}  // namespace cairn::chunkserver
