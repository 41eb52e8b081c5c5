// Keeps a daemon from creating a new store in the empty mount point of a disk that is not mounted yet.
//
// A data directory belongs on a mount when fstab names one at or above it, or when it was on one at the last
// start. Directories that hold data are never refused.
//
//   guard.Await(directories);     before signals are blocked, so that SIGTERM ends the wait
//   guard.Check(directory);       before anything is created
//   guard.Remember(directory);    once it is in use
//
// Thread-safety: a value.
#pragma once

#include <string>
#include <vector>

#include "common/status.h"

namespace cairn {

struct MountGuard {
  static constexpr const char* kRecordsHelp =
      "directory that remembers the mount point of each data directory; with it, an empty data directory is "
      "not used while that mount, or one in /etc/fstab, is missing";
  static constexpr const char* kWaitHelp =
      "with --mount-records: how long the start waits for missing mounts";

  // Returns when all directories pass Check, or after wait_s.
  void Await(const std::vector<std::string>& directories) const;
  // kIoError: the directory is empty or absent, and a mount that it belongs on is missing.
  Status Check(const std::string& directory) const;
  // Logs a warning when the record cannot be written.
  void Remember(const std::string& directory) const;

  std::string records;  // a directory; empty: the guard is off
  int wait_s = 30;
  std::string fstab = "/etc/fstab";
};

}  // namespace cairn
