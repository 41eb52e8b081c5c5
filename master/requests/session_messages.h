// Routes the messages of clients, and starts an operation for each new request. Everything in a message is
// checked here or by the state machine; nothing that a peer sends is asserted.
//
// Thread-safety: core thread only.
#pragma once

#include <memory>

#include "master/requests/large_commits.h"
#include "master/runtime/channels.h"
#include "master/sessions/session_registry.h"

namespace cairn::master {

class ActivityMeter;
class CommitPipeline;
class Courtesy;
class LeaseReturns;
class LeaseTable;
class MetaReader;
class RequestMetrics;
class RoundClock;
class Scheduler;
class SessionAccess;
class SessionHandshake;
class SessionLifecycle;
class SessionSender;
class VolumeLimits;
struct CoreOptions;
struct RequestFactory;

class SessionMessages {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    RequestMetrics& metrics;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    SessionRegistry& sessions;
    const LeaseTable& leases;
    SessionSender& to_sessions;
    SessionLifecycle& lifecycle;
    SessionAccess& session_access;
    LeaseReturns& lease_returns;
    const RequestFactory& requests;
    SessionHandshake& handshake;
    Courtesy& courtesy;
    VolumeLimits& limits;
    ActivityMeter& activity;
  };

  SessionMessages(const Deps& deps, const LargeCommits::Deps& commits)
      : deps_(deps), large_commits_(commits, std::bind_front(&SessionMessages::Serve, this)) {}

  void Handle(const std::shared_ptr<SessionChannel>& channel, proto::ClientMessage& message);

 private:
  void Serve(Session& session, proto::ClientMessage& message);
  void OnRequest(Session& session, proto::Request& request);
  void OnRenew(Session& session, const proto::Renew& renew);

  const Deps deps_;
  LargeCommits large_commits_;
};

}  // namespace cairn::master
