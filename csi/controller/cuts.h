// A cut is a snapshot of a whole volume, which lasts while one directory is cloned from it.
//
// Cairn's snapshots are limited in number, so a claim's snapshot is such a clone. The cut is named after the
// target's inode and stays until the target is ready or gone, so a killed clone restarts at the same instant.
//
// An unfinished item whose id Kubernetes never got is removed after a final error, or when nobody has asked
// for it in an hour. A snapshot whose id Kubernetes has cannot start over at another instant. It is marked as
// given up an hour after its first final error, which frees its cut.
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
