// Explains why placement found no server for one more copy.
//
// Thread-safety: pure function.
#pragma once

#include <string>
#include <vector>

#include "master/placement/placement.h"

namespace cairn::master {

// Applies the rules of Place one after another, and names the one that leaves no server, with its remedy.
std::string NoPlaceReason(const PlacementRequest& request, const std::vector<PlacementServer>& servers);

}  // namespace cairn::master
