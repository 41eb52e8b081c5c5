// How fast one disk is scrubbed, and when its pass will end.
//
// Thread-safety: one thread, but sleeper() may be stopped from any.
#pragma once

#include <cstdint>
#include <optional>

#include "chunkserver/disks/client_rest.h"
#include "chunkserver/store/chunk_store.h"
#include "common/rate_limiter.h"

namespace cairn::chunkserver {

struct ScrubberOptions {
  uint64_t rate_bytes_per_second = 8u << 20;    // of each disk, at least; 0: no scrubbing in the background
  int64_t first_pass_after_ms = 60'000;         // of the start of the process; at once for an empty disk
  int64_t pass_interval_ms = 24 * 3'600'000ll;  // between the starts of two passes, at least
  int64_t period_ms = 336 * 3'600'000ll;        // a pass should end within this, or within a longer interval
  bool fixed_rate = false;                      // the rate neither rises for the period nor yields to clients
  ClientsActive clients = nullptr;
};

struct ScrubOutlook {
  uint64_t bytes_per_second = 0;  // allowed; 0: the disk is not scrubbed
  uint64_t period_s = 0;
  uint64_t left_s = 0;  // of the running pass
  bool behind = false;  // it will miss the period
};

class ScrubPace {
 public:
  // What the rate is charged for each place that is read. By their bytes alone, small files would be 2,000
  // reads a second: more than a spinning disk can do.
  static constexpr uint64_t kLeastBytesPerRead = 64u << 10;

  ScrubPace(ScrubberOptions options, const Clock* clock);

  // Sets the rate for what is left of the pass.
  ScrubOutlook Plan(const ScrubRecord& record, const StoreUsage& usage);
  // Waits until the rate allows these bytes. False: stopped.
  bool Take(uint64_t bytes);
  // Leaves clients three quarters of the disk's time.
  void RestAfterRead(int64_t took_ns);
  RateLimiter& sleeper() { return limiter_; }

 private:
  struct Mark {
    int64_t at_ns = 0;
    double done_bytes = 0;
  };

  const ScrubberOptions options_;
  const Clock& clock_;
  RateLimiter limiter_;  // at the least rate
  double speedup_ = 1;
  std::optional<Mark> first_;  // of the running pass in this process
};

}  // namespace cairn::chunkserver
