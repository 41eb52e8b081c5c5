// A client with a page cache reads more files than it has leases for, while another rewrites some with their
// old size and mtime. It must never see old bytes. It then reads a snapshot, which must cost no request the
// second time, and must forget that snapshot when it is removed. The master may restart in between.
//
// Thread-safety: none.
#pragma once

#include "tests/sim/service/cluster.h"

namespace cairn::sim::service {

void RunDataSetDrill(Cluster& cluster, const Site& site);

}  // namespace cairn::sim::service
