#include "common/use_table.h"

#include <algorithm>
#include <span>
#include <utility>
#include <vector>

namespace cairn {

void Use::Add(const Use& other, double factor) {
  read_bytes += factor * other.read_bytes;
  written_bytes += factor * other.written_bytes;
  data_calls += factor * other.data_calls;
  requests += factor * other.requests;
}

void UseTable::Add(Key key, const Use& use) {
  rows_[key].Add(use);
  if (rows_.size() > 8 * kKept) Shrink();
}

UseTable::Rows UseTable::Take() {
  Shrink();
  return std::exchange(rows_, {});
}

void UseTable::Shrink() {
  for (const bool files : {true, false}) {
    std::vector<std::pair<double, Key>> order;
    for (const auto& [key, use] : rows_) {
      if ((key.inode != 0) == files && key != Key{}) order.emplace_back(-use.weight(), key);
    }
    if (order.size() <= kKept) continue;
    std::ranges::nth_element(order, order.begin() + kKept);
    for (const auto& [weight, key] : std::span(order).subspan(kKept))
      rows_[{.uid = files ? key.uid : kNoUser}].Add(rows_.extract(key).mapped());
  }
}

}  // namespace cairn
