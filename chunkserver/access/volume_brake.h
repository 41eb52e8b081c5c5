// Slows connections that move far more than their volume's bandwidth limit, which clients are meant to keep
// themselves (client/ops/bandwidth_pacer.h).
//
// A proper client sends in bursts and reads ahead, and must never time out here. Hence the margins, and the
// bound on each pause.
//
// Thread-safety: any thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>

#include "common/clock.h"
#include "common/mutex.h"

namespace cairn::chunkserver {

class VolumeBrake {
 public:
  static constexpr double kRateMargin = 2;
  static constexpr double kBurstSeconds = 5;
  static constexpr double kBurstBytes = 64 << 20;  // on top of those seconds
  static constexpr double kLongestPauseSeconds = 0.1;

  // By volume; the others have no limit.
  void SetLimits(const std::map<uint64_t, uint64_t>& bytes_per_second) {
    const MutexLock lock(mu_);
    std::erase_if(buckets_, [&](const auto& entry) { return !bytes_per_second.contains(entry.first); });
    for (const auto& [volume, limit] : bytes_per_second)
      buckets_[volume].rate = kRateMargin * static_cast<double>(limit);
  }

  // Returns for how many nanoseconds the connection should not be read.
  int64_t Charge(uint64_t volume, uint64_t bytes, int64_t now_ns) {
    if (volume == 0 || bytes == 0) return 0;
    const MutexLock lock(mu_);
    const auto found = buckets_.find(volume);
    if (found == buckets_.end() || found->second.rate == 0) return 0;
    Bucket& bucket = found->second;
    const int64_t passed_ns = std::max<int64_t>(0, now_ns - bucket.updated_ns);
    bucket.updated_ns += passed_ns;
    const double drained = bucket.rate * static_cast<double>(passed_ns) / kNanosPerSecond;
    const double burst = kBurstBytes + bucket.rate * kBurstSeconds;
    bucket.level =
        std::min(std::max(0.0, bucket.level - drained) + static_cast<double>(bytes), burst + bucket.rate);
    return static_cast<int64_t>(std::clamp((bucket.level - burst) / bucket.rate, 0.0, kLongestPauseSeconds) *
                                kNanosPerSecond);
  }

 private:
  struct Bucket {
    double rate = 0;   // bytes per second
    double level = 0;  // bytes
    int64_t updated_ns = 0;
  };

  Mutex mu_;
  std::map<uint64_t, Bucket> buckets_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::chunkserver
