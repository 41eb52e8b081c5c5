// Hides the round trips of small files by working on many at once.
//
// Thread-safety: stateless.
#pragma once

#include <functional>
#include <vector>

#include "common/status.h"

namespace cairn::client {

// Returns the first error, which interrupts the other tasks. So does the caller's InterruptScope.
Status RunInParallel(const std::vector<std::function<Status()>>& tasks);

}  // namespace cairn::client
