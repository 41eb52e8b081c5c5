// How many rules an enum names, as the compiler sees it: one that is added without a canary fails a test, wherever it is put.
#pragma once

#include <cstddef>
#include <string_view>

namespace cairn::sim {

// GCC and Clang spell a value that has no name as a cast: "kValue = (cairn::ServiceRule)23".
template <auto kValue>
constexpr bool IsEnumerator() {
  return std::string_view(__PRETTY_FUNCTION__).find("kValue = (") == std::string_view::npos;
}

// Precondition: kNone is 0, and the rules follow without gaps.
template <typename Enum, size_t kCounted = 0>
constexpr size_t RuleCount() {
  if constexpr (IsEnumerator<static_cast<Enum>(kCounted + 1)>()) {
    return RuleCount<Enum, kCounted + 1>();
  } else {
    return kCounted;
  }
}

}  // namespace cairn::sim
