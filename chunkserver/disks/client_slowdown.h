// How much of their speed clients lose at a link or a disk while copies run: their traffic during the last
// bursts, against that during the rests between them. `traffic` is a counter that only grows.
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "common/clock.h"

namespace cairn::chunkserver {

class ClientSlowdown {
 public:
  void BurstBegins(int64_t now_ns, uint64_t traffic) {
    const Mark now{now_ns, traffic};
    if (now_ns - began_.ns > kLongestCycleNanos) {
      bursts_ = rests_ = {};
    } else if (ended_.ns > began_.ns && now_ns > ended_.ns) {
      bursts_.Add(began_, ended_);
      rests_.Add(ended_, now);
    }
    began_ = ended_ = now;
  }
  void PieceEnded(int64_t now_ns, uint64_t traffic) { ended_ = {now_ns, traffic}; }

  // From 0 to 1. None: too little has been seen.
  std::optional<double> loss() const {
    if (rests_.nanos < kLeastRestNanos || rests_.traffic < kLeastTraffic) return std::nullopt;
    return std::max(0.0, 1 - (bursts_.traffic / bursts_.nanos) / (rests_.traffic / rests_.nanos));
  }

 private:
  static constexpr int64_t kLongestCycleNanos = 10 * kNanosPerSecond;  // then the clients may be others
  static constexpr double kKeptPerCycle = 0.95;
  static constexpr double kLeastRestNanos = 5e8;
  static constexpr double kLeastTraffic = 16;

  struct Mark {
    int64_t ns = 0;
    uint64_t traffic = 0;
  };
  struct Sum {
    void Add(const Mark& from, const Mark& to) {
      nanos = nanos * kKeptPerCycle + static_cast<double>(to.ns - from.ns);
      traffic = traffic * kKeptPerCycle + static_cast<double>(to.traffic - from.traffic);
    }

    double nanos = 0;
    double traffic = 0;
  };

  Mark began_;
  Mark ended_;
  Sum bursts_;
  Sum rests_;
};

}  // namespace cairn::chunkserver
