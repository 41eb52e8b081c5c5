// A file is overwritten while its snapshots rotate, and then the metadata goes back to a backup from any
// moment in between. Servers crash and fill up, and the policy changes. The file must read as it was last
// written.
//
// Thread-safety: none.
#pragma once

#include "tests/sim/service/cluster.h"
#include "tests/sim/service/restorer.h"
#include "tests/sim/service/workload.h"

namespace cairn::sim::service {

void RunRestoreDrill(Cluster& cluster, Restorer& restorer, const Site& site);

}  // namespace cairn::sim::service
