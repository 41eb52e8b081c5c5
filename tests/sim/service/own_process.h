// Runs a simulation in a child process. So every seed starts from the same static state, the memory of
// killed processes is freed, and a crash or a hang is a failure with its trace.
//
// Thread-safety: the calling process must have no other thread.
#pragma once

#include <cstdint>
#include <functional>

#include "tests/sim/os/kernel.h"
#include "tests/sim/simulation.h"

namespace cairn::sim::service {

// `run` returns the number of operations.
SimulationResult RunInOwnProcess(uint64_t seed, bool trace, const std::function<uint64_t(Kernel*)>& run);

}  // namespace cairn::sim::service
