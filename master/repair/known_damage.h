// The recorded copies that cannot be counted on, small enough to be handed to a scan beside the core.
//
// Thread-safety: a value.
#pragma once

#include <map>
#include <set>

#include "common/chunk_set.h"

namespace cairn::master {

struct KnownDamage {
  bool Has(ServerId server, ChunkId chunk) const {
    return copies.contains(server) && copies.at(server).Contains(chunk);
  }

  std::map<ServerId, ChunkSet> copies;  // missing, stale or corrupt
  std::set<ServerId> unsure;            // they have lost a disk, and are still being asked what was on it
};

}  // namespace cairn::master
