// Repair without copying: a current copy outside the configuration takes the place of one that is gone.
//
// Thread-safety: a pure function.
#pragma once

#include <vector>

#include "master/repair/repair_planner.h"

namespace cairn::master {

// `plan`, unless a spare can become a member, or is about to be found on an adopted disk.
RepairPlan PreferSpares(RepairPlan plan, const ChunkFacts& chunk, const std::vector<PlacementServer>& servers,
                        const RepairOptions& options, int64_t now_ns);

}  // namespace cairn::master
