// std::ranges::contains of C++23. Thread-safety: a pure function.
#pragma once

#include <algorithm>

namespace cairn::master {

template <typename Range, typename Value>
bool Contains(const Range& range, const Value& value) {
  return std::find(range.begin(), range.end(), value) != range.end();
}

}  // namespace cairn::master
