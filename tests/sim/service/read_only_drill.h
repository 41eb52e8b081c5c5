// Disks turn read-only, and later work again without knowing of it. The seed chooses one of three stories:
// such a disk has lost an acknowledged write; a fenced writer finds its disks writable again; or
// applications go on while disks turn and processes restart.
//
// Thread-safety: none.
#pragma once

#include "tests/sim/service/cluster.h"

namespace cairn::sim::service {

void RunReadOnlyDrill(Cluster& cluster, const Site& site);

}  // namespace cairn::sim::service
