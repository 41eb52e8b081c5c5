// One chunkserver after the other freezes under a client that relays its writes. The others are a quorum, so
// no write may fail or take long. Then one client's lanes stall or die, under writes and under reads.
//
// Thread-safety: none.
#pragma once

#include "tests/sim/service/cluster.h"

namespace cairn::sim::service {

void RunRelayDrill(Cluster& cluster, const Site& site);

}  // namespace cairn::sim::service
