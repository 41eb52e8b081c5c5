// How long a writer may keep a recalled lease while other mounts wait to write the same file. A turn lasts
// ten times the last hand-over, so hand-overs take a tenth of the time.
//
// A writer that appends or locks gets no such turn. The turn is shorter with over ten waiters, and ends at a
// pause or when the backlog would take 100 ms to flush.
//
// Thread-safety: guarded by the file's mu.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>

namespace cairn::client {

class WriteTurn {
 public:
  using Duration = std::chrono::steady_clock::duration;
  static constexpr std::chrono::milliseconds kLongestPause{1};

  // `pause`: since the file's last operation.
  void OnWrite(Duration pause) { eager_ = pause < kLongestPause; }
  // Programs that append or lock expect to interleave finely.
  void OnAppendOrLock() { interleaves_ = true; }
  void OnHandedOver(Duration took, uint64_t flushed_bytes) {
    handover_ = took;
    if (flushed_bytes < kLeastBytes / 2 || took <= Duration::zero()) return;
    const double bytes =
        static_cast<double>(flushed_bytes) * (std::chrono::duration<double>(kLongestTurn) / took);
    max_dirty_bytes_ = std::max(kLeastBytes, static_cast<uint64_t>(bytes));
  }

  bool HasRoom(uint64_t dirty_bytes) const { return dirty_bytes < max_dirty_bytes_; }
  // From the grant. `allowed` is the master's limit.
  Duration Length(Duration allowed, uint64_t dirty_bytes) const {
    if (!eager_ || interleaves_ || !HasRoom(dirty_bytes)) return {};
    return std::min({allowed, 10 * handover_, Duration(kLongestTurn)});
  }

 private:
  static constexpr std::chrono::milliseconds kLongestTurn{100};
  static constexpr uint64_t kLeastBytes = 1 << 20;

  bool eager_ = false;
  bool interleaves_ = false;
  Duration handover_{};
  uint64_t max_dirty_bytes_ = kLeastBytes;  // what the link takes in a turn
};

}  // namespace cairn::client
