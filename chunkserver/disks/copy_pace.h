// When copies from other chunkservers may go on while clients are being served. Pure: the clock is passed in, nobody sleeps here.
//
// Without clients, copies go as fast as they can. Beside clients they run in bursts, on all disks at once. After a burst the link and each
// disk rest for a multiple of the time that it kept them busy: long enough that their clients keep three quarters of their speed, by what
// the last bursts cost them. That needs no figure for what a disk or the link can do. If each disk chose its own moments, twelve of them
// would keep the link busy all the time.
//
//   wait = pace.Begin(kBackground, disk, now, &piece)   0: copy one piece now; else ask again after so long
//   pace.Arrived(piece, now)                            its bytes have crossed the link
//   pace.Ended(piece, now)                              they are on the disk
//
// Requests of clients that came within kQuietNanos count as being served: a program that asks 200 times a second is never without one.
// Thread-safety: all methods may be called from any thread; ClientServed and CountTraffic take no lock.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <map>

#include "chunkserver/disks/client_slowdown.h"
#include "common/clock.h"
#include "common/mutex.h"

namespace cairn::chunkserver {

enum class CopyUrgency : uint8_t {
  kSomebodyWaits,  // for this copy: a writer, or all who use the file
  kBackground,
  kLastCopy,  // one more failure loses the chunk
};

class CopyPace {
 public:
  static constexpr int64_t kQuietNanos = 20 * kNanosPerMilli;
  static constexpr int64_t kBurstNanos = 250 * kNanosPerMilli;  // pieces may begin for so long
  static constexpr int64_t kBackgroundRest = 3;                 // times what the burst took, if it stops the clients altogether
  static constexpr int64_t kLastCopyRest = 1;
  static constexpr int64_t kLongestRestNanos = 2 * kNanosPerSecond;  // one piece that took very long says little about the next
  static constexpr int kAnyDisk = -1;                                // for work that is spread over the disks

  struct Piece {
    int disk = kAnyDisk;
    bool charged = false;
    int64_t link_since_ns = 0;  // when its burst began
    int64_t disk_since_ns = 0;  // when its disk joined that burst
  };

  void ClientServed(int64_t now_ns) { client_ns_.store(now_ns, std::memory_order_relaxed); }
  // A client's read or write.
  void CountTraffic(uint32_t disk, uint64_t bytes) {
    traffic_[disk % traffic_.size()].fetch_add(1 + bytes / kBytesLikeARequest, std::memory_order_relaxed);
  }
  int64_t QuietNanos(int64_t now_ns) const { return now_ns - client_ns_.load(std::memory_order_relaxed); }
  bool Busy(int64_t now_ns) const { return QuietNanos(now_ns) < kQuietNanos; }

  // 0: a piece may be copied. Otherwise: after how long to ask again; soon enough to notice that it became quiet.
  int64_t Begin(CopyUrgency urgency, int disk, int64_t now_ns, Piece* piece);
  void Arrived(const Piece& piece, int64_t now_ns);
  void Ended(const Piece& piece, int64_t now_ns);

 private:
  static constexpr uint64_t kBytesLikeARequest = 16 << 10;

  // The link, or a disk.
  struct Resource {
    void Charge(int64_t from_ns, int64_t to_ns);
    int64_t RestLeft(CopyUrgency urgency, int64_t now_ns) const;
    void Join(int64_t now_ns, int64_t burst_end_ns, uint64_t traffic, double assumed_loss);

    ClientSlowdown slowdown;
    double loss = 1;       // of the clients' speed during a burst
    int64_t since_ns = 0;  // its part of the newest burst
    int64_t until_ns = 0;
    int64_t background_at_ns = 0;  // when it has rested
    int64_t last_copy_at_ns = 0;
  };

  uint64_t TrafficOf(int disk) const;  // kAnyDisk: none
  uint64_t AllTraffic() const;

  std::array<std::atomic<uint64_t>, 64> traffic_{};  // by disk
  std::atomic<int64_t> client_ns_{-kQuietNanos};
  Mutex mu_;
  Resource link_ CAIRN_GUARDED_BY(mu_);
  std::map<int, Resource> disks_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::chunkserver
