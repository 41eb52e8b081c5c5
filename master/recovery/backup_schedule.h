// A thread that backs the metadata up at an interval.
//
// Thread-safety: constructed and destroyed by one thread; the callbacks run on its own.
#pragma once

#include <condition_variable>
#include <functional>
#include <string>
#include <thread>

#include "common/clock.h"
#include "common/mutex.h"
#include "master/recovery/backup_folder.h"

namespace cairn::master {

struct BackupOptions {
  std::string directory;  // empty: no schedule
  int64_t interval_seconds = 3600;
  size_t keep = 24;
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
  ~BackupSchedule();  // waits for a backup that is being made

 private:
  void Run();
  bool Pause();  // false: it is stopping

  const int64_t interval_seconds_;
  const Clock* const clock_;
  const Callbacks callbacks_;
  BackupFolder folder_;
  Mutex mu_;
  std::condition_variable_any wake_;
  bool stopping_ CAIRN_GUARDED_BY(mu_) = false;
  std::thread thread_;
};

}  // namespace cairn::master
