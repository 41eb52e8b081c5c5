// Looks for a seed that shows a broken rule, in either simulator.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

namespace cairn::sim {

struct CanaryCatch {
  bool caught = false;
  std::string verdict;  // for a person
};

// What a seed's run violated; empty if nothing.
using FailureOfSeed = std::function<std::string(uint64_t seed)>;

// A seed that also fails with all rules intact has found a real fault, so the search fails there.
inline CanaryCatch SearchCanary(uint64_t from, uint64_t count, const FailureOfSeed& broken,
                                const FailureOfSeed& intact) {
  for (uint64_t seed = from; seed < from + count; ++seed) {
    const std::string failure = broken(seed);
    if (failure.empty()) continue;
    if (const std::string fault = intact(seed); !fault.empty())
      return {false, "seed " + std::to_string(seed) + " FAILS WITH ALL RULES INTACT: " + fault};
    return {true, "caught by seed " + std::to_string(seed) + ": " + failure};
  }
  return {false, "NOT CAUGHT within " + std::to_string(count) + " seeds"};
}

}  // namespace cairn::sim
