#include "master/log/log_syncer.h"

namespace cairn::master {

LogSyncer::~LogSyncer() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
  }
  wake_.NotifyOne();
  thread_.join();
}

void LogSyncer::Request() {
  {
    MutexLock lock(mu_);
    requested_ = true;
  }
  wake_.NotifyOne();
}

bool LogSyncer::AwaitNextSync() {
  MutexLock lock(mu_);
  if (!requested_ && !stopping_) wake_.WaitFor(mu_, period_);  // a spurious wake-up only syncs early
  requested_ = false;
  return !stopping_;
}

void LogSyncer::Run() {
  while (AwaitNextSync()) {
    if (log_.committed_index() <= log_.durable_index()) continue;
    const Status status = log_.Sync();
    synced_(status);
    if (!status.ok()) return;
  }
}

}  // namespace cairn::master
