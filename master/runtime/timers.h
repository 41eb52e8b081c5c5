// Things the core does later. Thread-safety: none; owned by the core thread.
#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <utility>

#include "master/runtime/round_budget.h"

namespace cairn::master {

class Timers {
 public:
  using Id = std::pair<int64_t, uint64_t>;

  Timers() = default;
  explicit Timers(const RoundBudget& budget) : budget_(&budget) {}

  // True if what can wait belongs into a timer.
  bool RoundIsSpent() const { return budget_ != nullptr && budget_->spent(); }

  // True while nobody waits for the core thread, so that long work needs no pauses.
  bool idle() const { return idle_; }
  void set_idle(bool idle) { idle_ = idle; }

  Id At(int64_t when_ns, std::function<void()> call) {
    const Id id{when_ns, next_++};
    calls_.emplace(id, std::move(call));
    return id;
  }
  void Cancel(Id id) { calls_.erase(id); }
  int64_t NextTime() const {
    return calls_.empty() ? std::numeric_limits<int64_t>::max() : calls_.begin()->first.first;
  }
  // Runs everything due at `now_ns`, also what those calls add for times up to then. Stops early when the round is spent.
  void Run(int64_t now_ns) {
    while (!calls_.empty() && calls_.begin()->first.first <= now_ns) {
      auto call = std::move(calls_.begin()->second);
      calls_.erase(calls_.begin());
      call();
      if (RoundIsSpent()) return;
    }
  }

 private:
  const RoundBudget* budget_ = nullptr;
  bool idle_ = false;
  uint64_t next_ = 0;
  std::map<Id, std::function<void()>> calls_;
};

}  // namespace cairn::master
