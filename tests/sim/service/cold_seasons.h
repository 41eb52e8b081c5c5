// Makes chunks cool and warm: it changes the cold policy, and lets the applications rest now and then.
// In some runs, one server computes wrong parities.
//
// Thread-safety: none.
#pragma once

#include "tests/sim/service/cluster.h"

namespace cairn::sim::service {

// A code that the servers can hold, after one second.
void SetColdPolicy(Cluster& cluster);
void BeginColdSeasons(Cluster& cluster, int64_t duration_ms);

}  // namespace cairn::sim::service
