// A cut is a snapshot of a whole volume, which lasts while one directory is cloned from it.
//
// Thread-safety: any thread.
#pragma once

#include <string>

#include "csi/controller/catalog.h"

namespace cairn::csi {

std::string CutName(const Item& target);
// Succeeds if it exists.
Status TakeCut(const Catalog& catalog, const std::string& volume, const Item& target);
// Those whose target is ready, deleted or given up. Abandons a target that nobody has asked for in an hour.
Status RemoveSpentCuts(const Catalog& catalog, const std::string& volume);

}  // namespace cairn::csi
