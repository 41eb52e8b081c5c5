// Whether a disk can still be trusted with writes. Once failed, always failed: after an error of fdatasync
// the kernel may have dropped the pages, so a later success proves nothing about them. Thread-safety: all
// methods from any thread.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>

#include "common/shortage.h"
#include "common/status.h"

namespace cairn::chunkserver {

// To the master, kIoError means that a replica is gone. A shortage becomes kUnavailable.
inline Status UnavailableIfShortage(const Status& error) {
  return NamesShortage(error.message()) ? Status(StatusCode::kUnavailable, error.message()) : error;
}

// Whether the error casts no doubt on reading what the disk holds.
inline bool SparesReads(const Status& error) { return NamesErrno(error.message(), EROFS) || NamesShortage(error.message()); }

class DiskHealth {
 public:
  // `on_failure` runs once, in the thread that met the error.
  explicit DiskHealth(std::function<void(const Status&)> on_failure) : on_failure_(std::move(on_failure)) {}

  bool failed() const { return failed_.load(std::memory_order_acquire); }
  // Failed, but still readable. A later error may show that: ext4 often gives EIO first, and then turns read-only.
  bool read_only() const { return failed() && spares_reads_ && !reads_ended_; }
  void EndReads() { reads_ended_ = true; }
  Status failure() const {
    std::lock_guard lock(mu_);
    return failure_;
  }
  // Records the first error; returns the error that callers see from now on.
  Status Fail(const Status& error) {
    if (SparesReads(error)) spares_reads_ = true;
    {
      std::lock_guard lock(mu_);
      if (!failure_.ok()) return failure_;
      failure_ = error.WithContext("replace the failed disk, or fix it and restart. Its first error was");
      failed_.store(true, std::memory_order_release);
    }
    if (on_failure_) on_failure_(error);
    return failure();
  }

 private:
  const std::function<void(const Status&)> on_failure_;
  std::atomic<bool> failed_{false};
  std::atomic<bool> spares_reads_{false};
  std::atomic<bool> reads_ended_{false};
  mutable std::mutex mu_;
  Status failure_;  // guarded by mu_
};

}  // namespace cairn::chunkserver
