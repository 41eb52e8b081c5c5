// Guards of the RocksDB store against silent loss.
//
// RocksDB stops reading its log at the first bad record, because that is what a loss of power leaves at the
// end. It cannot tell a torn end from damage in the middle, or from a log file that is gone. The synced mark
// can: it holds the sequence number up to which the log was on disk.
//
// Thread-safety: any thread.
#pragma once

#include <rocksdb/db.h>

#include <memory>
#include <string>

#include "common/status.h"

namespace cairn::master::internal {

std::string SyncedMarkPath(const std::string& directory);

// kCorrupt when the store would open with less than was synced. Changes nothing in the directory.
Status CheckSyncedMark(const std::string& directory);

// `base` without hard links, so that a checkpoint copies its files and shares no block with the store.
std::unique_ptr<rocksdb::Env> NewEnvWithoutLinks(const std::shared_ptr<rocksdb::FileSystem>& base);

}  // namespace cairn::master::internal
