// PlanRepair for an erasure-coded chunk. One step gives one fragment to one server: kSyncMember to its
// holder, kReplace to another. Missing fragments come before misplaced ones.
//
// Thread-safety: pure functions.
#pragma once

#include <vector>

#include "master/repair/repair_planner.h"

namespace cairn::master {

// The servers that are up and have a fragment, perhaps with bad blocks; one for each position.
std::vector<ServerId> FragmentSources(const ChunkFacts& chunk);
std::string TooFewFragments(const ChunkFacts& chunk);

RepairPlan PlanStripeRepair(const ChunkFacts& chunk, const std::vector<PlacementServer>& servers,
                            const RepairOptions& options, uint64_t seed, int64_t now_ns);

}  // namespace cairn::master
