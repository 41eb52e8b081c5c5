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

  // All of it must outlive the Disaster.
  struct Stage {
    World* world;
    Masters* master;
    const std::vector<std::unique_ptr<ServerNode>>* servers;
    const std::vector<std::unique_ptr<ClientNode>>* clients;
    const Wholeness* wholeness;
    std::function<void(int64_t duration_ms)> run;
    std::function<void()> crash_master;  // it restarts by itself
  };

  explicit Disaster(Stage stage) : stage_(std::move(stage)) {}

  // Chooses any N and W, then destroys up to N - 1 members of one chunk.
  void DestroyServers();
  // Fills the disks one after the other while applications write, and deletes every file.
  void FillDisks();

 private:
  int64_t Random(uint64_t below) const { return static_cast<int64_t>(stage_.world->Random(below)); }
  void SetPolicy(uint32_t replicas, uint32_t write_quorum) const;
  void SetQuiet(bool quiet) const;
  // Runs until the clients hold no leases and `why_not` is empty; fails the run if that takes too long.
  bool Await(const std::string& goal, const std::function<std::string()>& why_not) const;
  bool AwaitPolicy() const;

  Stage stage_;
};

}  // namespace cairn::sim::service
