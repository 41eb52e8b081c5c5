// How much one round may do, counted in metadata keys read or written (docs/design/master.md#rounds).
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>

namespace cairn::master {

class RoundBudget {
 public:
  // From here on, the leader leaves messages, operations, timers and ticks to the next round.
  static constexpr uint64_t kKeys = 8'192;
  // Only a step that lacks slicing gets beyond this. Tests and the simulator fail on it.
  static constexpr uint64_t kLimitKeys = 4 * kKeys;

  explicit RoundBudget(std::function<uint64_t()> keys_touched) : keys_touched_(std::move(keys_touched)) {}

  void BeginRound() { before_ = keys_touched_(); }
  uint64_t used() const { return keys_touched_() - before_; }
  bool spent() const { return used() >= kKeys; }
  bool exceeded() const { return used() > kLimitKeys; }

 private:
  const std::function<uint64_t()> keys_touched_;
  uint64_t before_ = 0;
};

}  // namespace cairn::master
