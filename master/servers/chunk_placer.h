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

class MetaReader;

// As Place, for a write that waits. A draining server that still has chunks takes what the others have no
// room for, or what would have no quorum without it. What a full storage class has no room for goes to
// the volume's other servers.
Result<std::vector<ServerId>> PlaceForWriter(PlacementRequest request,
                                             std::vector<PlacementServer> candidates,
                                             const ServerRegistry& servers, const MetaReader& meta,
                                             uint64_t seed);

class ChunkPlacer {
 public:
  explicit ChunkPlacer(const ServerRegistry& servers) : servers_(servers) {}

  // Errors as Place.
  Result<std::vector<ServerId>> PlaceNew(const MetaReader& meta, const proto::Policy& policy, uint64_t seed,
                                         int64_t now_ns);

 private:
  const ServerRegistry& servers_;
  std::map<std::string, PlacementIndex> indexes_;  // by encoded policy
  uint64_t version_ = 0;
  int64_t built_ns_ = 0;
};

}  // namespace cairn::master
