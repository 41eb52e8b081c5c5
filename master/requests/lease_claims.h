// Decides which of the leases that a client claims in its Hello it keeps.
//
// Thread-safety: core thread only.
#pragma once

#include "master/sessions/session_registry.h"

namespace cairn::master {

class CommitPipeline;
class DeleteAhead;
class ForgottenWrites;
class IdAllocator;
class LeaseBroker;
class LeaseTable;
class MetaReader;
class Recoveries;
class RoundClock;

class LeaseClaims {
 public:
  struct Deps {
    const RoundClock& time;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    const IdAllocator& ids;
    LeaseTable& leases;
    LeaseBroker& broker;
    DeleteAhead& delete_ahead;
    const ForgottenWrites& forgotten;
    const Recoveries& recoveries;
  };

  explicit LeaseClaims(const Deps& deps) : deps_(deps) {}

  // Adds the rejected claims to `reply`. `after_restart`: the session was last heard by an earlier term.
  void TakeClaims(Session& session, const proto::Hello& hello, bool after_restart, proto::HelloReply* reply);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
