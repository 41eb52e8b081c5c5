// Lists and breaks file locks for administrators.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>

#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class EventLog;
class FileLocks;
class RoundClock;
class Scheduler;
class SessionRegistry;

class LockAdmin {
 public:
  struct Deps {
    const RoundClock& time;
    Scheduler& scheduler;
    const SessionRegistry& sessions;
    FileLocks& file_locks;
    EventLog& events;
  };

  explicit LockAdmin(const Deps& deps) : deps_(deps) {}

  // Answers when the files concerned are decided here, or after a while.
  void ListLocks(const proto::LocksRequest& request, std::function<void(proto::LocksResponse)> done);
  void BreakLocks(const proto::BreakLocksRequest& request,
                  std::function<void(proto::BreakLocksResponse)> done);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
