// A thread that backs the metadata up at an interval. The directory may be a share that hangs, so other
// threads work in it, and this one reports them when they are late. Destruction waits for a running backup.
//
// Thread-safety: constructed and destroyed by one thread; the callbacks run on its own.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "common/clock.h"
#include "common/mount_guard.h"
#include "common/periodic_threads.h"
#include "master/recovery/backup_folder.h"

namespace cairn::master {

struct BackupOptions {
  std::string directory;  // empty: no schedule
  int64_t interval_seconds = 3600;
  size_t keep = 24;
  MountGuard mounts;
};

struct BackupState {
  int64_t interval_seconds = 0;   // 0: no schedule
  int64_t last_unix_seconds = 0;  // 0: there is none
  std::string error;              // of the last attempt
};

class BackupSchedule {
 public:
  struct Callbacks {
    // False while the metadata may be out of date: backups of it would push the good ones out.
    std::function<bool()> current;
    std::function<void(const BackupState&)> changed;
  };

  BackupSchedule(const BackupOptions& options, MetaStore* store, const Clock* clock, Callbacks callbacks);

 private:
  void Run();
  // Runs `job` on a thread of its own. A job that does not use the store is abandoned at shutdown.
  enum class Store : uint8_t { kUnused, kUsed };
  Status Supervise(std::function<Status()> job, Store store);
  Status BackUp(int64_t unix_seconds);

  const BackupOptions options_;
  const Clock* const clock_;
  const Callbacks callbacks_;
  BackupFolder folder_;
  BackupState state_;  // only the thread uses it
  PeriodicThreads thread_;
};

}  // namespace cairn::master
