// Checks a restricted session's right to the read leases that it claims after a restart of the master. A full
// cache has too many for one round, so its Hello waits here, and the grace period with it.
//
// Thread-safety: core thread only.
#pragma once

#include <deque>
#include <functional>
#include <memory>

#include "master/requests/request_needs.h"
#include "master/sessions/session_registry.h"

namespace cairn::master {

class RoundClock;
class Scheduler;
class SessionAccess;
class Timers;

class ClaimScreen {
 public:
  struct Job {
    std::shared_ptr<SessionChannel> channel;
    proto::Hello hello;
    RefusedClaims refused;
    int next_claim = 0;
    bool closed = false;  // the channel, meanwhile
  };
  struct Deps {
    const RoundClock& time;
    Timers& timers;
    Scheduler& scheduler;
    SessionRegistry& sessions;
    SessionAccess& access;
    std::function<void(const Job&)> done;
  };

  explicit ClaimScreen(Deps deps) : deps_(std::move(deps)) {}

  // False: the Hello can be answered at once.
  bool Hold(const std::shared_ptr<SessionChannel>& channel, Session& session, const proto::Hello& hello);
  // A Hello of that session, or on that channel.
  bool Holds(SessionId session, const SessionChannel* channel) const;
  void OnClosed(const SessionChannel* channel);

 private:
  void Step();

  const Deps deps_;
  std::deque<Job> jobs_;  // at most one for each session
};

}  // namespace cairn::master
