// Every chunkserver loses power between a write and its sync, and the writer survives. The sync must fail if
// the write is gone, and only then, whatever happened to the file meanwhile.
//
// Thread-safety: none.
#pragma once

#include "tests/sim/service/cluster.h"

namespace cairn::sim::service {

void RunLateSyncDrill(Cluster& cluster, const Site& site);

}  // namespace cairn::sim::service
