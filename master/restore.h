// Puts a backup of the metadata (a RocksDB checkpoint made by `cairn master backup`) into an empty data
// directory.
#pragma once

#include <string>

#include "common/status.h"
#include "master/runtime/options.h"

namespace cairn::master {

// Copies `backup` to `store_directory`, which must be absent or empty, opens it once to verify it, and moves
// every id range far ahead: what was handed out between the backup and the loss must never be handed out
// again, nor what a master hands out that an earlier restore of it began. Everything happens under another name
// (UnfinishedRestore) until it is complete, and the next call removes what one before left there.
// kFailedPrecondition: the target is not empty. `backup` may also name a copy on a data disk, which needs the cluster key.
Status RestoreBackup(const std::string& backup, const std::string& store_directory, const SecurityOptions& security = {});

class MetaStore;
// The step of a restore that changes the copy's records. Durable on return.
Status MoveIdsAhead(MetaStore* store);

struct RollbackOptions {
  bool supersede_masters = false;  // otherwise the store of one of several masters is refused
};

// Treats the store as its own backup: for one that is older than the data, or whose log is damaged. Returns
// where it is kept as it was. kBusy: its master runs.
Result<std::string> AcceptRollback(const std::string& store_directory, RollbackOptions rollback);

// No master may start beside it: it would find an empty data directory, or metadata whose ids were handed out before.
std::string UnfinishedRestore(const std::string& store_directory);

}  // namespace cairn::master
