// Moves a master between its roles. Except while it leads, each step derives the role afresh from etcd and
// the store, so a refusal ends as soon as its cause does.
//
// Thread-safety: core thread only, except View().
#pragma once

#include <cstdint>
#include <string>

#include "common/mutex.h"
#include "master/replication/admission.h"
#include "master/replication/election.h"
#include "master/replication/follower.h"
#include "master/replication/member_reporter.h"
#include "master/replication/replicated_log.h"
#include "master/replication/replication_view.h"

namespace cairn::master {

class RoleMachine {
 public:
  struct Deps {
    LogClient& client;
    MetaStore& store;
    const Clock& clock;
    ReplicatedLog& log;
    MemberTable& members;
    MemberReporter& reporter;
  };

  explicit RoleMachine(const Deps& deps);

  // Errors: as Replicator::Step.
  Status Step();
  Status Resign(const std::string& successor);

  MasterRole role() const { return view_.role; }
  int64_t next_step_ns() const { return next_step_ns_; }
  // Without members and seed sources.
  ReplicationView View() const CAIRN_EXCLUDES(mu_);

 private:
  void StepAsLeader();
  void NoteEndOfTerm();
  Status StepAsStandby();
  void NoteState(const LogState& state);
  Status Found(const StoreFacts& store, const LogState& state);
  Status ConfirmFounding();
  Status Follow(const LogState& state);
  Status NoteFollowError(const Status& error, const LogState& state);
  void NeedSeed(const LogState& state, const std::string& why);
  void Campaign(const LogState& state);
  void Become(MasterRole role, std::string reason);
  void NoteEtcdError(const Status& error);
  void PublishView() CAIRN_EXCLUDES(mu_);

  const Deps deps_;
  Follower follower_;
  Election election_;

  ReplicationView view_;
  MemberReporter::Report report_;
  bool may_report_ = false;  // the keys in etcd are known not to be another cluster's
  bool in_term_ = false;     // the last step returned kLeader
  Status divergence_;        // kept so that a later trim does not turn a refusal into seeding
  int64_t next_step_ns_ = 0;

  mutable Mutex mu_;
  ReplicationView shared_view_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::master
