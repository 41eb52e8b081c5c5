// How many bytes may be in flight so that a transfer takes about kTargetNanos: the measured rate times that
// time. More would only wait in the bottleneck's queue, in front of lease renewals and heartbeats.
//
// The window doubles per round trip while transfers are faster than the target. It does not follow a rate
// upwards at once, because a shaper lets a first burst through at full speed.
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <cstdint>

#include "common/clock.h"

namespace cairn::net {

class RateWindow {
 public:
  static constexpr int64_t kTargetNanos = 250 * kNanosPerMilli;
  static constexpr uint64_t kMinBytes = 1u << 20;
  static constexpr uint64_t kMaxBytes = 64u << 20;

  struct Start {
    int64_t at_ns = 0;
    uint64_t delivered_bytes = 0;
  };
  Start Begin(int64_t now_ns) const { return {now_ns, delivered_bytes_}; }

  void OnDelivered(Start start, uint64_t bytes, int64_t now_ns) {
    delivered_bytes_ += bytes;
    const uint64_t meanwhile = delivered_bytes_ - start.delivered_bytes;
    const int64_t took_ns = std::max<int64_t>(1, now_ns - start.at_ns);
    // Never more than twice what was really in flight: an unused window proves nothing.
    const double scale = std::min(2.0, static_cast<double>(kTargetNanos) / static_cast<double>(took_ns));
    const auto fitting = static_cast<uint64_t>(static_cast<double>(meanwhile) * scale);
    bytes_ = took_ns > kTargetNanos ? std::min(bytes_, fitting) : std::clamp(fitting, bytes_, bytes_ + bytes);
    bytes_ = std::clamp(bytes_, kMinBytes, kMaxBytes);
  }

  uint64_t bytes() const { return bytes_; }

 private:
  uint64_t bytes_ = kMinBytes;
  uint64_t delivered_bytes_ = 0;
};

}  // namespace cairn::net
