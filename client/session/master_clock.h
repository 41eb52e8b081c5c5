// The master's wall clock as a client knows it, so that writes and the master's own changes are stamped by
// one clock. Every reply carries a reading, and the local monotonic clock fills the gaps.
//
// The estimate is a lower bound: readings are old when they arrive, and it runs slightly slow. So a write is
// never older than a change that this client has heard of, nor newer than one that it asks for afterwards.
// It steps back only when a round trip proves that the master's clock has.
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <cstdint>

#include "common/clock.h"
#include "common/service_rules.h"

namespace cairn::client {

class MasterClock final : public Clock {
 public:
  explicit MasterClock(const Clock* local, ServiceRules rules = {}) : local_(local), rules_(rules) {}

  int64_t NowNanos() const override { return local_->NowNanos(); }
  // The local wall clock while there is no reading, as with a master that sends none.
  int64_t WallNanos() const override;
  // The local wall clock minus the master's.
  int64_t SkewNanos() const { return local_->WallNanos() - WallNanos(); }

  // These two from one thread at a time. 0 is no reading.
  void Heard(int64_t wall_ns);
  // A reading that was taken after `asked_ns` on the monotonic clock.
  void Answered(int64_t wall_ns, int64_t asked_ns);

 private:
  static constexpr int64_t kUnknown = INT64_MIN;

  const Clock* const local_;
  const ServiceRules rules_;
  std::atomic<int64_t> offset_ns_{kUnknown};  // from the slowed monotonic clock
};

}  // namespace cairn::client
