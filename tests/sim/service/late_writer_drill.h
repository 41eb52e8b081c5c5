// The master loses a write lease with its power, and the holder's write reaches the chunkservers only after
// the grace period. It must be refused, since another client may have cached the file by then. If the holder
// brought its lease back in time, it must be acknowledged.
//
// Thread-safety: none.
#pragma once

#include "tests/sim/service/cluster.h"

namespace cairn::sim::service {

void RunLateWriterDrill(Cluster& cluster, const Site& site);

}  // namespace cairn::sim::service
