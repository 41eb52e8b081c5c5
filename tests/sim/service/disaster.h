// Faults that do not heal: servers that are destroyed, and disks that stay full. They strike a service that
// is whole, and no operator helps afterwards. The checks are about liveness: with a current copy and room,
// every chunk reaches its policy; without room, every recovery still ends and every file can be deleted.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tests/sim/service/wholeness.h"

namespace cairn::sim::service {

class Disaster {
 public:
  static constexpr uint32_t kMaxReplicas = 4;
  static constexpr uint32_t kServersToDestroyFrom = 2 * kMaxReplicas - 1;

  // The master restarts by itself after `crash_master`.
  Disaster(Cluster* cluster, const Wholeness* wholeness, std::function<void()> crash_master)
      : cluster_(*cluster), wholeness_(*wholeness), crash_master_(std::move(crash_master)) {}

  // Chooses any N and W, then destroys up to N - 1 members of one chunk.
  void DestroyServers();
  // Fills the disks one after the other while applications write.
  void FillDisks();

 private:
  int64_t Random(uint64_t below) const { return static_cast<int64_t>(cluster_.world.Random(below)); }
  // Stops the applications first.
  bool Await(const std::string& goal, const std::function<std::string()>& why_not) const;
  bool AwaitPolicy() const;

  Cluster& cluster_;
  const Wholeness& wholeness_;
  const std::function<void()> crash_master_;
};

}  // namespace cairn::sim::service
