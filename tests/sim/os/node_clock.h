// A machine's clock, which runs `ppm` millionths faster than the world's, from an origin of its own.
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <cstdint>

#include "common/clock.h"
#include "tests/sim/world.h"

namespace cairn::sim {

class NodeClock final : public Clock {
 public:
  NodeClock(const World* world, int64_t origin_ns, int64_t ppm)
      : world_(world), origin_ns_(origin_ns), nanos_per_ms_(kNanosPerMilli + ppm) {}

  int64_t NowNanos() const override { return origin_ns_ + world_->now() * nanos_per_ms_; }
  int64_t WallNanos() const override {
    return 1'700'000'000 * kNanosPerSecond + world_->now() * kNanosPerMilli;
  }
  // The world's time when more than `nanos` will have passed on this clock.
  int64_t WorldTimeAfter(int64_t nanos) const {
    return world_->now() + std::max<int64_t>(nanos, 0) / nanos_per_ms_ + 1;
  }

 private:
  const World* world_;
  int64_t origin_ns_;
  int64_t nanos_per_ms_;
};

}  // namespace cairn::sim
