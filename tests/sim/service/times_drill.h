// A client with a wrong clock writes a file, which must not look older than an earlier change. It then sets
// the mtime, closes the file, and dies while no chunkserver can seal it. The mtime must stay exactly if the
// content is the one that it was set for.
//
// Thread-safety: none.
#pragma once

#include "tests/sim/service/cluster.h"

namespace cairn::sim::service {

void RunTimesDrill(Cluster& cluster, const Site& site);

}  // namespace cairn::sim::service
