// When the next routine scan of all chunks is due. Failures and policy changes start their own scans, so the
// routine one is a safety net. In a healthy cluster its pause grows with the number of chunks, which keeps
// its share of the master's time constant.
//
// Thread-safety: core thread only.
#pragma once

#include <algorithm>
#include <cstdint>

#include "common/clock.h"

namespace cairn::master {

class ScanSchedule {
 public:
  // True if a scan must start now.
  bool TakeDue(int64_t now_ns) {
    if (now_ns < (hastened_ ? earliest_ns_ : latest_ns_)) return false;
    hastened_ = false;
    return true;
  }
  // Called throughout a scan, so that the pause counts from its end.
  void OnScanning(int64_t now_ns, uint64_t chunks) {
    const auto paced_ns = static_cast<int64_t>(std::min(chunks, kMaxChunks)) * kNanosPerChunk;
    earliest_ns_ = now_ns + kShortPauseNanos;
    latest_ns_ = std::max(earliest_ns_, now_ns + paced_ns);
  }
  // The next scan may find something, so it follows the short pause.
  void Hasten() { hastened_ = true; }

 private:
  static constexpr int64_t kShortPauseNanos = 60 * kNanosPerSecond;
  static constexpr int64_t kNanosPerChunk = kNanosPerMilli;
  static constexpr uint64_t kMaxChunks = 86'400'000;  // a pause of one day

  int64_t earliest_ns_ = 0;
  int64_t latest_ns_ = 0;
  bool hastened_ = false;
};

}  // namespace cairn::master
