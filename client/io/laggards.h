// Which chunkservers cannot take what this client writes as fast as the others do, and what follows from that: how much may be kept for them,
// and when they are asked back into a chunk that is being written.
//
// What a quorum has confirmed is kept until the other members have it, too. A member that is slow for good (a link of 100 Mbit/s, a dying
// disk) fills that buffer whatever its size, and from then on it would set the pace of every write().
//
//   LeftOut(cs3, now)              it lacked more than ShareOf(cs3) in one chunk        -> slow for 2 s
//   ShareOf(cs3, budget, now)      while it is slow: an eighth, of all chunks together  -> it is left out of the next ones early
//   MayReturn(cs3, ...)            nobody waits for it, nobody asks it back meanwhile
//   LeftOut(cs3, later)            slow again soon after that                           -> 4 s, 8 s, ... a minute; after a long good time 2 s again
//
// Asking one back stops the chunk for up to a second (take_back.cc). A writer whose buffer does not last for that long asks only when its member
// was away for the longest pause: otherwise its write() would stop for a server that is probably as slow as before, and a chunk that is
// written that fast is soon behind it, sealed, and completed by the master.
//
// Thread-safety: all methods may be called from any thread; without slow servers none takes a lock.
#pragma once

#include <atomic>
#include <cstdint>
#include <mutex>
#include <unordered_map>

#include "common/clock.h"
#include "common/ids.h"

namespace cairn::client {

class Laggards {
 public:
  static constexpr int64_t kFirstNanos = 2 * kNanosPerSecond;
  static constexpr int64_t kLongestNanos = 60 * kNanosPerSecond;
  static constexpr int64_t kForgivenAfter = 4;   // so many times the last pause after its end
  static constexpr uint64_t kSlowPart = 8;       // of the budget, for one that is slow
  static constexpr int64_t kReturnNanos = kNanosPerSecond;  // so long may a chunk stand still when a member is taken back

  // It was left out of a chunk because it lacked too much of what a quorum had.
  void LeftOut(ServerId server, int64_t now_ns);
  bool Slow(ServerId server, int64_t now_ns) const;
  // How many bytes that a quorum has may wait for this member.
  uint64_t ShareOf(ServerId server, uint64_t budget_bytes, int64_t now_ns) const;

  struct Writer {
    uint64_t bytes_per_second = 0;  // that it writes
    uint64_t buffer_bytes = 0;      // that it can write without anybody's confirmation
  };
  bool MayReturn(ServerId server, const Writer& writer, int64_t now_ns) const;

 private:
  struct Entry {
    int64_t left_out_ns = 0;
    int64_t pause_ns = 0;
    int64_t until_ns() const { return left_out_ns + pause_ns; }
  };

  std::atomic<bool> any_{false};  // entries_ is not empty
  mutable std::mutex mu_;
  std::unordered_map<ServerId, Entry> entries_;  // guarded by mu_; at most one per server
};

}  // namespace cairn::client
