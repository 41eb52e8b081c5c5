// When copies from other chunkservers may go on while clients are being served. Pure: the clock is passed in, nobody sleeps here.
//
// While no client asks for anything, copies go as fast as they can. As soon as one does they take turns, one piece at a time, and rest after
// each for a multiple of the time that it took: that needs no figure for what the disk or the network can do, and follows when they get slower.
//
//   wait = pace.Begin(kBackground, now)      0: copy one piece now; else ask again after so long
//   ... 10 ms ...
//   pace.Ended(kBackground, began, now)      clients are served: 90 ms rest, a tenth of the full speed
//                                            kLastCopy: 10 ms rest, half of it
//
// Requests of clients that came within kQuietNanos count as being served: a program that asks 200 times a second is never without one.
// Thread-safety: all methods may be called from any thread; ClientServed takes no lock.
#pragma once

#include <atomic>
#include <cstdint>
#include <mutex>
#include <set>
#include <utility>

#include "common/clock.h"

namespace cairn::chunkserver {

enum class CopyUrgency : uint8_t {
  kSomebodyWaits,  // for this copy: a writer, or all who use the file
  kBackground,
  kLastCopy,  // one more failure loses the chunk
};

class CopyPace {
 public:
  static constexpr int64_t kQuietNanos = 20 * kNanosPerMilli;
  static constexpr int64_t kBackgroundRest = 9;  // times what the piece took
  static constexpr int64_t kLastCopyRest = 1;
  static constexpr int64_t kLongestRestNanos = kNanosPerSecond;  // one piece that took very long says little about the next
  static constexpr int64_t kStuckNanos = 15 * kNanosPerSecond;   // pieces under way for so long hold nobody up: their disk hangs

  void ClientServed(int64_t now_ns) { client_ns_.store(now_ns, std::memory_order_relaxed); }
  int64_t QuietNanos(int64_t now_ns) const { return now_ns - client_ns_.load(std::memory_order_relaxed); }
  bool Busy(int64_t now_ns) const { return QuietNanos(now_ns) < kQuietNanos; }

  // 0: a piece may be copied, which must be followed by Ended. Otherwise: after how long to ask again; soon enough to notice that it became quiet.
  int64_t Begin(CopyUrgency urgency, int64_t now_ns);
  void Ended(CopyUrgency urgency, int64_t began_ns, int64_t now_ns);

 private:
  std::atomic<int64_t> client_ns_{-kQuietNanos};
  std::mutex mu_;
  // guarded by mu_:
  int64_t background_at_ns_ = 0;  // when the next one may begin while clients are served
  int64_t last_copy_at_ns_ = 0;
  std::multiset<std::pair<int64_t, CopyUrgency>> under_way_;  // pieces of copies that nobody waits for, by when they began
};

}  // namespace cairn::chunkserver
