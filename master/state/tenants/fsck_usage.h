// Checks and repairs the usage totals of one directory, from its entries alone. If every directory agrees
// with its entries, every total agrees with a walk.
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include <string>

#include "common/ids.h"
#include "master/store/meta_txn.h"

namespace cairn::master {

// What is wrong, or "". Also "" while inodes are being counted, or the directory's entries are damaged.
std::string UsageProblem(const MetaReader& reader, InodeId directory);
void RecountUsage(MetaTxn* txn, InodeId directory);

}  // namespace cairn::master
