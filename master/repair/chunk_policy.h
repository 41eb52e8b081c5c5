// Whether one chunk is stored as its policy asks.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string>

#include "master/repair/repair_planner.h"
#include "master/repair/repair_stats.h"
#include "master/servers/server_registry.h"
#include "master/state/chunks/survival.h"

namespace cairn::master {

// Of the copies on servers that are up.
Survival SurvivalOf(const ChunkFacts& chunk);

// The number of failure domains in which the chunk has a member of its storage class.
uint32_t CompliantMembers(const ChunkFacts& chunk, const ServerRegistry& servers);

// Copies that share a failure domain or lack the storage class, or a write quorum below the policy's; empty:
// none. A surplus copy and a copy on a draining server violate nothing.
std::string PlacementViolation(const ChunkFacts& chunk, const ServerRegistry& servers);

// The rule that PlacementViolation describes.
PolicyRule ViolatedRule(const ChunkFacts& chunk, const ServerRegistry& servers);

// Missing copies, or else PlacementViolation.
std::string PolicyViolation(const ChunkFacts& chunk, const ServerRegistry& servers);

}  // namespace cairn::master
