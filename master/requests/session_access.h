// Binds each session to the principal that opened it, keeps its rights current, and authorises its requests
// (docs/design/security.md).
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <string>
#include <utility>

#include "master/sessions/inode_access.h"

namespace cairn::master {

class AccessState;
class CommitPipeline;
class LeaseBroker;
class Outbox;
class RoundClock;
class SessionLifecycle;
class SessionSender;
struct AccessChange;
struct CoreOptions;
struct TermIdentity;

class SessionAccess {
 public:
  struct Deps {
    const CoreOptions& options;
    const TermIdentity& identity;
    const RoundClock& time;
    Outbox& outbox;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    AccessState& access;
    SessionRegistry& sessions;
    LeaseTable& leases;
    SessionSender& to_sessions;
    LeaseBroker& broker;
    SessionLifecycle& lifecycle;
  };

  explicit SessionAccess(const Deps& deps) : deps_(deps) {}

  // Without this, no admin token is accepted.
  void SetTokenCheck(std::function<bool(const std::string&)> accepts) { accepts_token_ = std::move(accepts); }
  // Call once the sessions and leases on record are loaded.
  void Start();

  // Whether the peer may open or resume this session. Changes nothing.
  Status Admit(const security::Principal& peer, const proto::Hello& hello) const;
  // Precondition: Admit has just agreed.
  void Bind(Session& session, const security::Principal& peer, const proto::Hello& hello,
            proto::HelloReply* reply);
  // After Bind: stores what the change feed says of the session.
  void RecordActor(const Session& session) const;
  // Replaces the request's credentials with those that count, and checks it.
  Status Authorize(const Session& session, proto::Request* request) const;

  InodeAccess Of(const Session& session) const { return {deps_.meta, deps_.leases, session}; }
  // The metadata with snapshots in it (ShownReader).
  const MetaReader& shown() const { return deps_.meta; }

 private:
  Result<Rights> PresentRights(const Session& session) const;
  void SquashRoot(proto::Credentials* caller) const;
  bool MayAdopt(const Session& session, const Rights& rights) const;
  void OnChange(const AccessChange& change);
  // Takes over the session's present rights. False if it was evicted, and may be gone.
  bool Review(Session& session);

  const Deps deps_;
  std::function<bool(const std::string&)> accepts_token_;
};

}  // namespace cairn::master
