// The files that a command has written to a cluster and not synced yet. With a sick server each has to be
// synced singly, and a walk of the destination would also meet everybody else's files.
//
// It syncs by itself when it is full. That bounds its memory, and comes before the client's own record of
// unsynced chunks overflows (client/write/unsynced_writes.h), after which a power cut would go unnoticed.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>
#include <vector>

#include "client/client.h"
#include "common/mutex.h"

namespace cairn::cli {

class UnsyncedFiles {
 public:
  UnsyncedFiles(client::Client* client, client::Caller caller, uint64_t max_chunks = 16'384);

  // Call when the file is flushed. `chunks`: at most so many were written.
  void Add(InodeId file, uint64_t chunks) CAIRN_EXCLUDES(mu_);
  // Call when no Add is under way. Also returns the first error of the syncs since the last call.
  Status Sync() CAIRN_EXCLUDES(mu_);

 private:
  void SyncSoFar() CAIRN_EXCLUDES(mu_);
  void Note(const Status& status) CAIRN_EXCLUDES(mu_);

  client::Client& client_;
  const client::Caller caller_;
  const uint64_t max_chunks_;
  Mutex mu_;
  std::vector<InodeId> files_ CAIRN_GUARDED_BY(mu_);
  uint64_t chunks_ CAIRN_GUARDED_BY(mu_) = 0;
  Status failure_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::cli
