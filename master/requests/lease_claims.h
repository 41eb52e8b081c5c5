// Decides which of the leases that a client claims in its Hello it keeps.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>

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

  struct Occasion {
    bool after_restart = false;  // the session was last heard by an earlier term
    bool screened = false;       // the two steps below are done
  };
  // Adds the rejected claims to `reply`.
  void TakeClaims(Session& session, const proto::Hello& hello, Occasion occasion, proto::HelloReply* reply);

  // For ClaimScreen: the parts of TakeClaims that need the store. This one moves the claims that cannot be
  // kept from `part` to `reply`, and holds the files that stay open without a lease.
  void RejectAndHold(const Session& session, bool trusted, proto::Hello* part, proto::HelloReply* reply);
  // A restore brings back holds on files that were closed since. They would keep a deleted file until the
  // session ends. Each call of the result looks at some, and says whether more are left.
  std::function<bool()> ClosedHoldsDropper(const Session& session, const proto::Hello& hello);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
