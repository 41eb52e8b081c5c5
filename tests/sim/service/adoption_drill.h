// A server's disk goes into a new machine, and the server goes on with an empty one. Odd seeds move an only
// copy, and crash the new server while it becomes a member. Even seeds move disks under the
// applications.
#pragma once

#include "tests/sim/service/cluster.h"
#include "tests/sim/service/workload.h"

namespace cairn::sim::service {

void RunAdoptionDrill(Cluster& cluster, const Site& site);

}  // namespace cairn::sim::service
