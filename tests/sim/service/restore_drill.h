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

// A file is replaced by rename again and again, also while a holder of the metadata's copies is away for
// long. Then the masters are lost, and the file must read as one of its versions after a restore from such a
// copy.
void RunLostMastersDrill(Cluster& cluster, Restorer& restorer, const Site& site);

}  // namespace cairn::sim::service
