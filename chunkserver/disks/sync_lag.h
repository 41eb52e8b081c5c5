// Tells from the durations of a disk's syncs whether it keeps its interval. A write waits up to one interval
// for the next sync to begin, and that sync may take as long again, or a second.
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

namespace cairn::chunkserver {

class SyncLag {
 public:
  explicit SyncLag(int64_t interval_ms = 0) : interval_ms_(interval_ms) {}

  int64_t interval_ms() const { return interval_ms_; }

  // One slow sync may be a pause of the process, so it takes two within a minute.
  void OnSynced(int64_t began_ms, int64_t now_ms) {
    const int64_t took_ms = now_ms - began_ms;
    if (interval_ms_ == 0 || took_ms <= std::max(interval_ms_, kLeastAllowedMs)) return;
    lag_ms_ = Remembers(began_ms) ? took_ms + std::max(interval_ms_, last_took_ms_) : 0;
    last_late_ms_ = now_ms;
    last_took_ms_ = took_ms;
  }

  // For how long writes may lately have stayed unsynced; 0 if the interval is kept.
  uint64_t LagMs(int64_t now_ms) const { return Remembers(now_ms) ? static_cast<uint64_t>(lag_ms_) : 0; }

 private:
  static constexpr int64_t kLeastAllowedMs = 1'000;
  static constexpr int64_t kMemoryMs = 60'000;

  bool Remembers(int64_t now_ms) const { return last_late_ms_ && now_ms - *last_late_ms_ < kMemoryMs; }

  int64_t interval_ms_;
  std::optional<int64_t> last_late_ms_;
  int64_t last_took_ms_ = 0;
  int64_t lag_ms_ = 0;
};

}  // namespace cairn::chunkserver
