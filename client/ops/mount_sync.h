// Syncs more than one file: all that this client wrote, when its mount is taken away, or the disks of the
// whole cluster.
//
// Whoever unmounts must get an end, also without servers. So all waits together last as long as there is
// progress (bytes that reached their quorum, files, batches of commits), and write_timeout_ms beyond the
// last. What could not be written then is named in the log. What chunkservers have and the master was not
// told, it recovers from them.
//
// Thread-safety: any thread; it has no mutable state of its own.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "client/data/file_data.h"
#include "client/files/access_times.h"
#include "client/files/master_calls.h"
#include "client/files/open_file.h"
#include "client/files/shutdown_state.h"
#include "client/files/write_back.h"
#include "client/files/written_file_set.h"
#include "client/write/unsynced_writes.h"

namespace cairn::client {

class MountSync {
 public:
  // Makes every chunkserver sync its disks.
  using SyncServersFn = std::function<Status(int64_t timeout_ms, SyncedServers* synced)>;
  using SyncFileFn = std::function<Status(InodeId)>;

  // `counters` and `unsynced` may be null, and `sync_servers` empty.
  MountSync(ShutdownState* shutdown, MasterCalls* master, WrittenFileSet* written,
            AccessTimeTracker* access_times, WriteBack* write_back, const DataCounters* counters,
            int64_t write_timeout_ms, SyncServersFn sync_servers, UnsyncedWrites* unsynced);

  // As in Client.
  Status SyncAll(const SyncFileFn& sync_file);
  Status SyncEverything(const SyncFileFn& sync_file);

 private:
  void FlushWritten(const std::vector<FilePtr>& files, std::vector<Status>* results);
  Status SyncClosedFiles(const SyncFileFn& sync_file);
  Status SyncFilesInDoubt(const SyncedServers& servers, const SyncFileFn& sync_file);

  ShutdownState* const shutdown_;
  MasterCalls* const master_;
  WrittenFileSet* const written_;
  AccessTimeTracker* const access_times_;
  WriteBack* const write_back_;
  const DataCounters* const counters_;
  const int64_t write_timeout_ms_;
  const SyncServersFn sync_servers_;
  UnsyncedWrites* const unsynced_;
};

}  // namespace cairn::client
