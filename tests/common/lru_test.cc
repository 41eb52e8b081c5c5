#include "common/lru.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <vector>

namespace cairn {
namespace {

TEST(LruTest, BehavesAsAListInOrderOfUse) {
  using Entries = std::vector<std::pair<int, int>>;
  std::mt19937 random(1);
  Lru<int, int> lru;
  Entries model;
  for (int step = 0; step < 5000; ++step) {
    const int key = static_cast<int>(random() % 8);
    const auto at = std::ranges::find(model, key, &Entries::value_type::first);
    const bool present = at != model.end();
    ASSERT_EQ(lru.Peek(key) != nullptr, present);
    switch (random() % 6) {
      case 0:
        ASSERT_EQ(lru.Touch(key) != nullptr, present);
        if (present) std::rotate(at, at + 1, model.end());
        break;
      case 1:
        ASSERT_EQ(lru.Demote(key) != nullptr, present);
        if (present) std::rotate(model.begin(), at, at + 1);
        break;
      case 2:
        ASSERT_EQ(lru.Erase(key), present);
        if (present) model.erase(at);
        break;
      case 3:
        if (model.empty()) break;
        ASSERT_EQ(lru.PopOldest().second, model.front().second);
        model.erase(model.begin());
        break;
      default:
        lru.Put(key, step);
        if (present) model.erase(at);
        model.emplace_back(key, step);
    }
    ASSERT_EQ(Entries(lru.begin(), lru.end()), model) << "step " << step;
  }
}

}  // namespace
}  // namespace cairn
