// Brings a file to the disks of W replicas before a rename puts it in the place of another, whoever wrote it.
// Programs replace files that way without fsync, because ext4 does the same.
//
// The master's disk is not waited for: its log is ordered, so a rename that survives has everything before
// it.
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>

#include "client/files/commit_sender.h"
#include "client/files/lease_runner.h"
#include "client/files/open_file_table.h"
#include "client/files/open_holds.h"
#include "client/ops/lookup_ops.h"

namespace cairn::client {

class RenameSync {
 public:
  struct Ports {
    OpenFileTable* files;
    OpenHolds* holds;
    CommitSender* commits;
    LeaseRunner* runner;
    LookupOps* lookups;
    bool enabled;
  };

  explicit RenameSync(const Ports& ports) : ports_(ports) {}

  // Gives up after two seconds without progress. kInterrupted only if the caller was.
  Status SyncSource(const Caller& caller, InodeId parent, const std::string& name);
  // A rename went ahead after that had failed.
  void CountUnsynced(const std::string& name, const Status& why);
  uint64_t unsynced() const { return unsynced_; }

 private:
  // Inside the gate, under the write lease.
  Status SyncWritten(const FilePtr& file);

  const Ports ports_;
  std::atomic<uint64_t> unsynced_{0};
};

}  // namespace cairn::client
