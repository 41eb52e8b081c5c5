// The switch that the edits of edits.py consult. Only the copy of the sources that scripts/canaries makes includes it.
// Thread-safe.
#pragma once

#include <unistd.h>

#include <cstdlib>
#include <string_view>

namespace cairn {

// Whether the environment variable CAIRN_CANARY names this rule.
inline bool Broken(const char* rule) {
  static const char* const chosen = std::getenv("CAIRN_CANARY");
  return chosen != nullptr && std::string_view(chosen) == rule;
}

// Between two steps that should be one: the scheduler may stop a thread there, but seldom does within a short test.
inline void Preempt() { usleep(100); }

}  // namespace cairn
