// Wakes the checkpoint thread. Requests that arrive before it wakes count as one.
//
// Thread-safety: any thread.
#pragma once

#include "common/mutex.h"

namespace cairn::chunkserver {

class CheckpointRequests {
 public:
  void Add() {
    const MutexLock lock(mu_);
    wanted_ = true;
    changed_.NotifyAll();
  }
  void Close() {
    const MutexLock lock(mu_);
    closed_ = true;
    changed_.NotifyAll();
  }
  // False once it is closed.
  bool Await() {
    const MutexLock lock(mu_);
    while (!wanted_ && !closed_) changed_.Wait(mu_);
    wanted_ = false;
    return !closed_;
  }

 private:
  Mutex mu_;
  CondVar changed_;
  bool wanted_ CAIRN_GUARDED_BY(mu_) = false;
  bool closed_ CAIRN_GUARDED_BY(mu_) = false;
};

}  // namespace cairn::chunkserver
