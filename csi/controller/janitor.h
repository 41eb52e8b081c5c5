// Frees deleted claims and snapshots, and the cuts that a killed controller has left.
//
// Thread-safety: any thread.
#pragma once

#include "csi/controller/catalog.h"

namespace cairn::csi {

// In every volume that the driver has used. Goes on after a failure, and returns the last.
Status Tidy(const Catalog& catalog);

}  // namespace cairn::csi
