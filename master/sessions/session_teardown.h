// Takes the write leases and holds of an ended session off the record, a slice at a time. Each slice takes
// effect when it is durable. A next leader starts again, since the session is on record as evicted.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>

#include "master/sessions/session_lifecycle.h"
#include "master/state/keys.h"

namespace cairn::master {

// Whether the session has more than `count` write leases and holds on record.
bool HoldsMoreThan(const MetaReader& meta, SessionId session, size_t count);

struct SessionTeardown {
  // Copies itself into the timers for its further steps.
  void Start() const { Release(keys::Session(session)); }

  const SessionLifecycle::Deps& deps;
  SessionId session;
  std::function<void()> released;  // all slices are durable
  std::function<void()> closable;  // later: few leases still await their recovery

 private:
  void Release(const std::string& from) const;
  void AwaitRecoveries() const;
};

}  // namespace cairn::master
