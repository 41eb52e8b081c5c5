// "Put all that you have on your disks", said to all chunkservers at once: what a copy, `cairn sync` and the end of a mount wait for.
// Unlike the flush of a file (DiskSyncer) it also reaches what was closed and sealed since.
//
// Thread-safety: may be called from any thread but the data plane's loop; blocks.
#pragma once

#include <cstdint>

#include "client/data/file_data.h"
#include "client/write/unsynced_writes.h"
#include "common/status.h"

namespace cairn::client {

// On success every server that is up has on disk what it had applied before the call. Otherwise the error names those that did not say so
// within timeout_ms of their last sign of life (SyncWatch),
// or before the thread was interrupted (InterruptScope). Nobody waits for a server that is down or a disk that has
// failed: the master has copies made from the others, and these are on disk then.
Status SyncServers(const FileDataContext& context, int64_t timeout_ms, SyncedServers* synced = nullptr);

}  // namespace cairn::client
