// Two clients take turns at a file: through a mapping under a lock, as a reader beside a writer, and with
// flocks that end at close. Each must see what the other has done, and find unlocked what it has closed.
//
// Thread-safety: none.
#pragma once

#include "tests/sim/service/cluster.h"

namespace cairn::sim::service {

void RunTurnsDrill(Cluster& cluster, const Site& site);

}  // namespace cairn::sim::service
