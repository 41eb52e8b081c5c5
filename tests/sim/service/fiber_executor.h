// The threads of one of several masters, as fibers. Only events of the world resume them, so they stand
// still while the process is paused, and the seed decides their order. They switch only where they wait:
// races between two waits are left to the tests with real threads.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "tests/sim/os/fiber.h"
#include "tests/sim/world.h"

namespace cairn::sim::service {

class FiberExecutor {
 public:
  using Work = std::function<void()>;

  FiberExecutor(World* world, NodeId node) : world_(*world), node_(node) {}

  // Runs `work` now, up to its first wait.
  void Start(Work work);
  // Suspends the calling fiber until Notify(key), the timeout or Stop.
  void Wait(const void* key, std::optional<int64_t> timeout_ms = std::nullopt);
  void Notify(const void* key);
  // The process is gone: runs all work to its end with every wait interrupted, which frees what the stacks
  // own. Must precede destruction, and is not called from a fiber.
  void Stop();
  // Work that still runs must have no effect outside of the process.
  bool stopped() const { return stopped_; }

  void Run(Work work);
  void RunAfter(int64_t delay_ms, Work work);

 private:
  struct Suspended {
    Fiber* fiber = nullptr;
    const void* key = nullptr;  // null: it only waits for its turn
  };

  Fiber* Assign(Work work);
  void Enter(Fiber* fiber);
  void WakeSoon(uint64_t ticket);
  void Wake(uint64_t ticket);

  World& world_;
  const NodeId node_;
  std::vector<std::unique_ptr<Fiber>> fibers_;
  std::map<uint64_t, Suspended> suspended_;  // by ticket: addresses would order them differently in a replay
  uint64_t next_ticket_ = 0;
  Fiber* running_ = nullptr;
  bool stopped_ = false;
};

}  // namespace cairn::sim::service
