// Decides when a wait without progress has lasted too long. Time in which the process was stopped does not
// count. While the master is away, no chunk can be opened or reconfigured, so the timeout for the master
// applies instead, and the write timeout starts again when it returns. It also starts again when a fork
// advances, which may hold up any file through the shared buffer.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <algorithm>
#include <cstdint>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/layout/master_port.h"
#include "client/write/write_ticker.h"

namespace cairn::client {

// The base of the time limits for single members. A long write timeout must not delay their replacement.
inline int64_t PatienceMs(const FileDataOptions& options) {
  return std::min(options.write_timeout_ms, std::max<int64_t>(options.laggard_timeout_ms, 10'000));
}
inline int64_t PatienceNanos(const FileDataOptions& options) { return PatienceMs(options) * kNanosPerMilli; }

class StallClock {
 public:
  StallClock(const FileDataOptions& options, const MasterPort& master, FileMonitor& monitor,
             WriteTicker& ticker)
      : options_(options), master_(master), monitor_(monitor), ticker_(ticker) {}

  // The time since `progress_ns`, since the process was resumed or since a fork advanced: the shortest.
  int64_t Waited(int64_t progress_ns, int64_t now) const CAIRN_REQUIRES(FileRole::kLock) {
    return now - std::max({progress_ns, ticker_.resumed_ns(now), fork_advanced_ns_});
  }
  // Call it before each sleep of a wait. An expired wait is charged to the caller (client/interrupt.h).
  bool Expired(int64_t progress_ns, int64_t timeout_ms) CAIRN_REQUIRES(FileRole::kLock);
  bool Expired(int64_t progress_ns) CAIRN_REQUIRES(FileRole::kLock) {
    return Expired(progress_ns, options_.write_timeout_ms);
  }
  // Then silent servers prove nothing: the fault is probably in this client's network.
  bool MasterAway() const { return master_.Away(); }

 private:
  const FileDataOptions& options_;
  const MasterPort& master_;
  FileMonitor& monitor_;
  WriteTicker& ticker_;

  int64_t master_away_ns_ CAIRN_GUARDED_BY(FileRole::kLock) = INT64_MIN / 2;  // when it was last seen to be
  uint64_t fork_advances_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;
  int64_t fork_advanced_ns_ CAIRN_GUARDED_BY(FileRole::kLock) = INT64_MIN / 2;
};

}  // namespace cairn::client
