// Lists and evicts sessions for administrators.
//
// Thread-safety: core thread only.
#pragma once

#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class EventLog;
class LeaseTable;
class MetaReader;
class RoundClock;
class SessionLifecycle;
class SessionRegistry;

class SessionAdmin {
 public:
  struct Deps {
    const RoundClock& time;
    const MetaReader& meta;
    EventLog& events;
    SessionRegistry& sessions;
    const LeaseTable& leases;
    SessionLifecycle& lifecycle;
  };

  explicit SessionAdmin(const Deps& deps) : deps_(deps) {}

  // False: `open_orphans` are too many for one round, and left to the caller.
  bool FillSessions(bool with_leases, proto::SessionsResponse* response);
  proto::EvictSessionResponse EvictSession(const proto::EvictSessionRequest& request);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
