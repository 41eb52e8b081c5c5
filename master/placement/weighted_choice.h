// A seeded random choice among weighted items.
//
// Thread-safety: a value.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

namespace cairn::master {

template <typename Item>
class WeightedChoice {
 public:
  // Precondition: weight > 0.
  void Add(Item item, uint64_t weight) {
    ends_.push_back(weight + (empty() ? 0 : ends_.back()));
    items_.push_back(std::move(item));
  }
  bool empty() const { return items_.empty(); }
  // Advances `random`. Precondition: not empty.
  const Item& Draw(uint64_t* random) const {
    return items_[static_cast<size_t>(std::ranges::upper_bound(ends_, NextRandom(random) % ends_.back()) -
                                      ends_.begin())];
  }

 private:
  // splitmix64: small, seeded, the same everywhere (std:: distributions differ between libraries).
  static uint64_t NextRandom(uint64_t* state) {
    *state += 0x9E3779B97F4A7C15ull;
    uint64_t z = *state;
    z = (z ^ (z >> 30)) * 0xBF58476D1CE4E5B9ull;
    z = (z ^ (z >> 27)) * 0x94D049BB133111EBull;
    return z ^ (z >> 31);
  }

  std::vector<Item> items_;
  std::vector<uint64_t> ends_;
};

}  // namespace cairn::master
