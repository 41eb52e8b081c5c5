// The threads of all simulated processes, as fibers that events of the world resume. The seed decides their
// order, and they stand still while their process is paused. The threads of a crashed process never run
// again, and nothing that they own is destroyed.
//
// Thread-safety: none.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <span>
#include <unordered_map>
#include <vector>

#include "tests/sim/os/fiber.h"
#include "tests/sim/world.h"

namespace cairn::sim {

inline constexpr int64_t kForever = INT64_MAX;

class Threads {
 public:
  struct Thread {
    Threads* owner = nullptr;
    NodeId node = 0;
    uint64_t incarnation = 0;
    bool finished = false;
    std::vector<std::function<void()>> at_exit;
    std::unique_ptr<Fiber> fiber;
    std::vector<std::byte> locals;  // its thread_local variables, while another thread runs
    uint64_t turn = 0;              // an event for an earlier turn is out of date
  };

  explicit Threads(World* world);

  // Null in an event of the world.
  Thread* current() const { return current_; }
  Thread* Start(NodeId node, std::function<void()> main);

  // The next three are called by a thread. Wait returns false if the world's time reached `until_ms` first.
  bool Wait(const void* key, int64_t until_ms = kForever);
  void Sleep(int64_t duration_ms);
  // A point at which another thread may get the processor, or the process may freeze.
  void MaybeYield();

  void WakeOne(const void* key);
  void WakeAll(const void* key);
  // Pauses the calling thread's process when that thread has passed so many more calls of MaybeYield.
  void FreezeAfter(uint64_t points, int64_t duration_ms) { freeze_ = {current_, points, duration_ms}; }

 private:
  void Schedule(Thread* thread, int64_t at_ms);
  void Resume(Thread* thread, uint64_t turn);
  int64_t Latency();

  World& world_;
  const int yield_permille_;
  const int late_permille_;
  std::span<std::byte> locals_;  // the program's block of thread_local variables
  std::vector<std::byte> initial_locals_;
  std::vector<std::byte> own_locals_;
  std::deque<Thread> threads_;
  std::vector<std::unique_ptr<Fiber>> idle_;
  std::unordered_map<const void*, std::vector<Thread*>> waiting_;  // never iterated: addresses vary
  Thread* current_ = nullptr;
  struct {
    const Thread* thread = nullptr;
    uint64_t points = 0;
    int64_t duration_ms = 0;
  } freeze_;
};

}  // namespace cairn::sim
