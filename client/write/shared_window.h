// Sizes the send windows and write-behind buffers of a client's files by the rate at which writes are
// confirmed.
//
// All files together keep about a quarter of a second of data in flight, in equal shares. That fills the link
// or the disks, and bounds how long a small write queues behind bulk data. The window grows by every
// confirmed byte, so it doubles per round trip until the bottleneck is reached.
//
// A file may always have one mutation in flight and never waits for another file, so one whose servers are
// down cannot block the rest.
//
// A file's share is 64 KiB to 8 MiB by default, and at least 2 MiB during a recall. All files together buffer
// about a second of data, and each may always buffer one slot.
//
// Thread-safety: RecentBytes has none. SharedWindow may be called from any thread, with any lock held.
#pragma once

#include <atomic>
#include <cstdint>

#include "common/clock.h"
#include "common/mutex.h"

namespace cairn::client {

// An exponentially decaying sum. At a steady rate it equals the bytes of kHorizonNanos.
class RecentBytes {
 public:
  static constexpr int64_t kHorizonNanos = 250 * kNanosPerMilli;

  void Add(uint64_t bytes, int64_t now_ns);
  uint64_t At(int64_t now_ns) const;

 private:
  uint64_t bytes_ = 0;
  int64_t as_of_ns_ = 0;
};

class SharedWindow {
 public:
  struct Floors {
    uint64_t total_bytes = 1u << 20;      // in flight before anything is measured
    uint64_t mutation_bytes = 64u << 10;  // writes are not split further; a power of two, at least a block
  };
  struct Share {
    uint64_t window_bytes = 0;    // in flight
    uint64_t dirty_bytes = 0;     // unconfirmed, including those in flight
    uint64_t mutation_bytes = 0;  // longer writes are split; a power of two
  };

  explicit SharedWindow(uint64_t dirty_limit_bytes) : SharedWindow(dirty_limit_bytes, Floors{}) {}
  SharedWindow(uint64_t dirty_limit_bytes, Floors floors)
      : most_bytes_(dirty_limit_bytes / 2), floors_(floors) {}

  // `own` counts what was confirmed of this file; `sending` says whether it is one of the senders already.
  Share ShareOf(const RecentBytes& own, bool sending, int64_t now_ns) const;
  // Files with bytes in flight.
  void AddSenders(int64_t change) { senders_ += change; }
  void OnConfirmed(uint64_t bytes, int64_t now_ns);
  // When any file last had a write confirmed; 0: never.
  int64_t progress_ns() const { return progress_ns_; }
  // Confirmed bytes that all files keep for members behind the quorum.
  void AddRetained(int64_t change) { retained_bytes_ += change; }
  uint64_t retained_bytes() const { return static_cast<uint64_t>(retained_bytes_.load()); }

 private:
  const uint64_t most_bytes_;  // of all shares: the rest of the budget stays free for small writers
  const Floors floors_;

  std::atomic<int64_t> senders_{0};
  std::atomic<int64_t> retained_bytes_{0};
  std::atomic<int64_t> progress_ns_{0};
  mutable Mutex mu_;
  RecentBytes confirmed_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::client
