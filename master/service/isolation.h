// Detects a leader that reaches etcd but that its chunkservers cannot reach, as behind a firewall or with a
// wrong advertised address. It takes two observations: the leader hears no chunkserver, and peers keep asking
// a standby for the leader. The first alone also holds when all chunkservers are off. A handover would do
// harm then, because a new leader serves nobody until a chunkserver has confirmed its metadata.
//
// The leader hands over after 3 s. Each handover that does not help doubles that wait, up to 192 s. Without
// TLS, any peer's probe counts as a chunkserver's.
//
// Thread-safety: neither class is thread-safe.
#pragma once

#include <algorithm>
#include <cstdint>

#include "common/backoff.h"
#include "common/clock.h"

namespace cairn::master {

// On a standby: tells a peer's search, which probes at least twice a second, from a command's single probe.
class SearchWatch {
 public:
  // False for a probe that stands alone, such as a chunkserver's routine one.
  bool Probed(int64_t now_ns) {
    if (now_ns - last_ns_ > kGapNanos) first_ns_ = now_ns;
    last_ns_ = now_ns;
    return first_ns_ != now_ns;
  }
  bool Searching(int64_t now_ns) const {
    return now_ns - last_ns_ <= kGapNanos && last_ns_ - first_ns_ >= kNanosPerSecond;
  }

 private:
  static constexpr int64_t kGapNanos = 750 * kNanosPerMilli;
  int64_t first_ns_ = 0;
  int64_t last_ns_ = 0;
};

// On the leader, across its terms. Each handover doubles its patience, until it hears a chunkserver again.
class IsolationWatch {
 public:
  void BeginTerm() { silent_ns_ = 0; }
  // Call several times a second. `heard_ns`: when any chunkserver was last heard; 0 if none is up.
  bool Isolated(int64_t now_ns, int64_t heard_ns) {
    silent_ns_ += std::min(now_ns - looked_ns_, kMaxStepNanos);
    looked_ns_ = now_ns;
    if (heard_ns > heard_ns_) {
      heard_ns_ = heard_ns;
      silent_ns_ = 0;
      handovers_ = 0;
    }
    return silent_ns_ >= kPatienceNanos.After(handovers_);
  }
  // Returns the number of earlier handovers that did not help.
  uint32_t HandOver() { return handovers_++; }

 private:
  static constexpr Backoff<int64_t> kPatienceNanos{3 * kNanosPerSecond, 192 * kNanosPerSecond};
  static constexpr int64_t kMaxStepNanos = 300 * kNanosPerMilli;  // the leader's own stall is no silence
  int64_t looked_ns_ = 0;
  int64_t heard_ns_ = 0;
  int64_t silent_ns_ = 0;
  uint32_t handovers_ = 0;
};

}  // namespace cairn::master
