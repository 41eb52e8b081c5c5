#include "master/service/socket_thread.h"

#include "common/check.h"

namespace cairn::master {

bool SocketThread::TakeOver(Task apart, Task back) {
  active_ = loop_.RunReleased(
      [this, apart = std::move(apart)] {
        const bool queued = thread_.TrySubmit([this] { loop_.StandIn(); });
        CAIRN_CHECK(queued, "the socket thread stopped before its loop");
        apart();
        Flush();
      },
      [this, back = std::move(back)] {
        active_ = false;
        for (const Task& task : std::exchange(for_core_, {})) task();
        back();
      });
  return active_;
}

void SocketThread::WithCore(Task task) {
  if (!active_) return task();
  for_core_.push_back(std::move(task));
}

void SocketThread::Flush() {
  if (loop_.InLoopThread()) return loop_.RunSends();
  if (for_loop_.empty()) return;
  loop_.Post([tasks = std::exchange(for_loop_, {})] {
    for (const Task& task : tasks) task();
  });
}

}  // namespace cairn::master
