// What one tenant holds of a gateway. The keys of a volume are one tenant, and its anonymous readers another.
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <cstdint>

#include "common/mutex.h"

namespace cairn::s3 {

class Share {
 public:
  explicit Share(size_t turns) : free_turns_(turns) {}

  // A request works only during a turn, and gives it up whenever it waits for its client.
  void BeginTurn() {
    const MutexLock lock(mu_);
    while (free_turns_ == 0) freed_.Wait(mu_);
    --free_turns_;
  }
  void EndTurn() {
    const MutexLock lock(mu_);
    ++free_turns_;
    freed_.NotifyOne();
  }

  std::atomic<size_t> requests{0};
  std::atomic<size_t> large_buffers{0};
  std::atomic<uint64_t> document_bytes{0};  // of large requests in XML

 private:
  Mutex mu_;
  CondVar freed_;
  size_t free_turns_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::s3
