// Chooses the servers of new chunks. In a large cluster it keeps an index per policy, whose weights are up to
// a second old, and checks the servers drawn against their present state.
//
// Thread-safety: core thread only.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "master/placement/placement_index.h"
#include "master/servers/server_registry.h"

namespace cairn::master {

class ChunkPlacer {
 public:
  explicit ChunkPlacer(const ServerRegistry& servers) : servers_(servers) {}

  // Errors as Place.
  Result<std::vector<ServerId>> PlaceNew(const proto::Policy& policy, uint64_t seed, int64_t now_ns);

 private:
  const ServerRegistry& servers_;
  std::map<std::string, PlacementIndex> indexes_;  // by encoded policy
  uint64_t version_ = 0;
  int64_t built_ns_ = 0;
};

}  // namespace cairn::master
