// A server is away until repair has replaced its replicas, and some of its chunks are overwritten meanwhile.
// It returns under the applications, and may crash again while it takes its replicas back.
#pragma once

#include "tests/sim/service/cluster.h"
#include "tests/sim/service/workload.h"

namespace cairn::sim::service {

void RunReturnDrill(Cluster& cluster, const Site& site);

}  // namespace cairn::sim::service
