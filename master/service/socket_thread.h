// Runs the core thread's event loop for a while, so that sockets, TLS and the coding of messages go on beside
// the rounds. Connections stay where they are; only the thread that runs their loop changes.
//
// Thread-safety: as each method says. "On the loop" means by whichever of the two threads runs it.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "common/net/event_loop.h"
#include "common/worker_pool.h"

namespace cairn::master {

class SocketThread {
 public:
  using Task = std::function<void()>;

  // Stop `loop` before this is destroyed.
  explicit SocketThread(net::EventLoop* loop) : loop_(*loop) {}

  // Core thread, on the loop. At the end of the loop's turn, the core thread leaves it to run `apart`. It
  // runs `back` on the loop again, after the sockets were read. False: the loop is stopping.
  bool TakeOver(Task apart, Task back);
  // Any thread. True from TakeOver until just before `back`.
  bool active() const { return active_; }

  // On the loop: runs `task`, which touches the leader, as soon as the core thread has the loop.
  void WithCore(Task task);
  // Core thread, or on the loop: runs `task`, which touches a connection. The core's tasks keep their order.
  template <typename Call>
  void WithLoop(Call task) {
    if (loop_.InLoopThread()) return task();
    for_loop_.emplace_back(std::move(task));
  }
  // Core thread: what was sent so far leaves now, with one wake-up for all of it.
  void Flush();

 private:
  net::EventLoop& loop_;
  std::atomic<bool> active_{false};
  std::vector<Task> for_core_;  // on the loop
  std::vector<Task> for_loop_;  // core thread
  WorkerPool thread_{"sockets", 1, SIZE_MAX};
};

}  // namespace cairn::master
