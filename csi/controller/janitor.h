// Frees deleted claims and snapshots, and the cuts that no clone needs any more.
//
// Thread-safety: any thread.
#pragma once

#include "csi/controller/catalog.h"

namespace cairn::csi {

// In every volume that the driver has used. Goes on after a failure, and returns the last.
Status TidyDeleted(const Catalog& catalog);
// The same for cuts, which must not wait the hours that erasing a large claim takes.
Status TidyCuts(const Catalog& catalog);

}  // namespace cairn::csi
