// A thread that makes a local log durable: once per period, and at once when somebody waits. Requests that
// arrive during a sync share the next one.
//
// Thread-safety: Request may be called from any thread; the callback runs on the syncer's own.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <thread>
#include <utility>

#include "common/mutex.h"
#include "master/log/local_log.h"

namespace cairn::master {

class LogSyncer {
 public:
  // Receives the outcome of each sync. There is none after a failure, because only a restart can find out
  // what the disk has.
  using Synced = std::function<void(const Status&)>;

  LogSyncer(LocalLog* log, int64_t period_ms, Synced synced)
      : log_(*log), period_(period_ms), synced_(std::move(synced)), thread_([this] { Run(); }) {}
  // Waits for a running sync, but starts no last one: LocalLog::Close does.
  ~LogSyncer();

  void Request() CAIRN_EXCLUDES(mu_);

 private:
  void Run();
  // False: the syncer is stopping.
  bool AwaitNextSync() CAIRN_EXCLUDES(mu_);

  LocalLog& log_;
  const std::chrono::milliseconds period_;
  const Synced synced_;
  Mutex mu_;
  CondVar wake_;
  bool requested_ CAIRN_GUARDED_BY(mu_) = false;
  bool stopping_ CAIRN_GUARDED_BY(mu_) = false;
  std::thread thread_;
};

}  // namespace cairn::master
