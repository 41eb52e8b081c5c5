// Does ahead, over several rounds, all that a large Hello needs of the store: a mount may claim 100,000
// leases, open files and locks. The Hello waits here, and the grace period with it. It is then answered from
// memory.
//
// Thread-safety: core thread only.
#pragma once

#include <deque>
#include <functional>
#include <memory>

#include "master/requests/request_needs.h"
#include "master/sessions/session_registry.h"

namespace cairn::master {

class LeaseClaims;
class LogTail;
class RoundClock;
class Scheduler;
class SessionAccess;
class Timers;

class ClaimScreen {
 public:
  struct Job {
    std::shared_ptr<SessionChannel> channel;
    SessionId session;
    proto::Hello hello;
    uint32_t lost_commands = 0;
    proto::Hello permitted;     // its claims that are left
    proto::HelloReply refused;  // and the others
    std::function<bool()> drop_holds;
    int next = 0;  // in each list of `hello`
    bool holds_grace = false;
    bool closed = false;  // the channel, meanwhile
  };
  struct Deps {
    const RoundClock& time;
    Timers& timers;
    Scheduler& scheduler;
    SessionRegistry& sessions;
    SessionAccess& access;
    LeaseClaims& claims;
    const LogTail& tail;
    const MetaReader& meta;
    std::function<void(const Job&)> done;
  };

  explicit ClaimScreen(Deps deps) : deps_(std::move(deps)) {}

  // False: the Hello can be answered at once.
  bool Hold(const std::shared_ptr<SessionChannel>& channel, Session& session, const proto::Hello& hello,
            uint32_t lost_commands);
  // A Hello of that session, or on that channel.
  bool Holds(SessionId session, const SessionChannel* channel) const;
  void OnClosed(const SessionChannel* channel);

 private:
  void Step();
  bool Advance(Job& job, Session& session);  // false: nothing was left

  const Deps deps_;
  std::deque<Job> jobs_;  // at most one for each session
};

}  // namespace cairn::master
