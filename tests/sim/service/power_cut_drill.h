// Programs that never sync, and power cuts of all chunkservers, often with the masters and the writer. After
// each cut the files must be as ext4 could have left them, and those that lost something must be listed.
//
// Thread-safety: none.
#pragma once

#include "tests/sim/service/cluster.h"
#include "tests/sim/service/workload.h"

namespace cairn::sim::service {

void RunPowerCutDrill(Cluster& cluster, const Site& site);

}  // namespace cairn::sim::service
