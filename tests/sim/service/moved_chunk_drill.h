// A chunk is drained to other servers after a backup, some of them lose power, and the backup is restored.
// The file must become readable without an operator, and with every acknowledged write, also if the only
// server that still has the last one returns late.
//
// Thread-safety: none.
#pragma once

#include "tests/sim/service/cluster.h"
#include "tests/sim/service/restorer.h"

namespace cairn::sim::service {

void RunMovedChunkDrill(Cluster& cluster, Restorer& restorer, const Site& site);

}  // namespace cairn::sim::service
