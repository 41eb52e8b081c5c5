#include "master/replication/role_machine.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "common/log.h"
#include "common/peer_errors.h"
#include "master/replication/giving_way.h"
#include "master/replication/log_position.h"
#include "master/replication/succession.h"
#include "master/replication/witness.h"

namespace cairn::master {
namespace {

proto::LogMember::State MemberStateOf(MasterRole role) {
  switch (role) {
    case MasterRole::kJoining:
      break;
    case MasterRole::kNeedsSeed:
      return proto::LogMember::SEEDING;
    case MasterRole::kStandby:
      return proto::LogMember::STANDBY;
    case MasterRole::kLeader:
      return proto::LogMember::LEADER;
    case MasterRole::kRefused:
      return proto::LogMember::REFUSED;
  }
  return proto::LogMember::JOINING;
}

LogAdmission AdmitWithMarks(const StoreFacts& store, const LogState& state,
                            const ReplicationOptions& options) {
  using enum LogAdmission::Action;
  LogAdmission admission = AdmitToLog(store, state);
  if (admission.action != kFound || !options.marks || !options.rules.Hold(LogRule::kOnlyOwnIsFounded))
    return admission;
  std::string why = FoundingObstacle(
      store.cluster, options.marks(),
      store.blank
          ? "etcd holds no log yet, so restart the master that has the metadata with the same etcd settings, "
            "or restore a backup"
          : "its store is another cluster's, so stop it and move the contents of its data directory away");
  if (why.empty()) return admission;
  return {store.blank ? kWait : kStayOut, std::move(why)};
}

}  // namespace

RoleMachine::RoleMachine(const Deps& deps)
    : deps_(deps), follower_(&deps.client, &deps.store), election_(&deps.client, &deps.clock) {
  Become(MasterRole::kJoining, "connecting to etcd");
  PublishView();
}

ReplicationView RoleMachine::View() const {
  MutexLock lock(mu_);
  return shared_view_;
}

void RoleMachine::PublishView() {
  deps_.reporter.SetReport(may_report_ ? std::optional(report_) : std::nullopt);
  MutexLock lock(mu_);
  shared_view_ = view_;
}

void RoleMachine::Become(MasterRole role, std::string reason) {
  report_.state = MemberStateOf(role);
  report_.reason = reason;
  if (role != MasterRole::kNeedsSeed) report_.seeding_since.Clear();
  view_.role = role;
  view_.reason = std::move(reason);
}

void RoleMachine::NoteEtcdError(const Status& error) {
  view_.etcd = error;
  view_.reason = error.message();
  view_.leader.clear();
  view_.leader_address.clear();
}

Status RoleMachine::Step() {
  CAIRN_RETURN_IF_ERROR(deps_.log.store_status());
  Status reported = deps_.reporter.status();
  if (reported.code() == StatusCode::kAlreadyExists) {
    (void)Resign("");
    return reported;
  }
  next_step_ns_ = deps_.clock.NowNanos() + deps_.client.options().poll_ns;
  if (in_term_) {
    StepAsLeader();
  } else {
    if (Status stepped = StepAsStandby(); !stepped.ok()) {
      if (stepped.code() != StatusCode::kNoSpace) return stepped;
      Become(MasterRole::kRefused, stepped.message());  // it founds the log when it has room
    }
    // Reads may work while writes do not.
    if (view_.role == MasterRole::kJoining && view_.etcd.ok() && !reported.ok()) NoteEtcdError(reported);
  }
  in_term_ = view_.role == MasterRole::kLeader;
  PublishView();
  return Status::Ok();
}

Status RoleMachine::Resign(const std::string& successor) {
  if (!in_term_) return Status::Ok();
  Status status =
      deps_.log.Resign(successor, successor.empty() ? "it resigned" : "it handed over to " + successor);
  NoteEndOfTerm();
  PublishView();
  return status;
}

void RoleMachine::StepAsLeader() {
  // Twice the minimum, so that a filling disk is left before any change is refused.
  const uint64_t free_bytes = deps_.store.free_bytes();
  const uint64_t min_bytes = deps_.client.options().min_free_bytes;
  for (const uint64_t wanted_bytes : {2 * min_bytes, min_bytes}) {
    if (free_bytes >= wanted_bytes) break;
    if (const auto successor = deps_.members.BestStandby(wanted_bytes); successor.ok())
      (void)deps_.log.Resign(*successor, "its disk is nearly full");
  }
  if (ClaimToHonour(deps_.client, deps_.store, deps_.log.head().end().log_id()))
    (void)deps_.log.Resign("", "another cluster has its key, and this one was never used");
  deps_.log.witness_list().Review(deps_.members.All(), *deps_.store.Latest());
  if (!deps_.log.ConfirmLeadership().ok()) return NoteEndOfTerm();
  view_.end = view_.applied = deps_.log.head().end();
  const bool used_tails = std::exchange(view_.uses_tails, deps_.log.UsesTails());
  view_.why_no_tails = view_.uses_tails ? "" : deps_.log.witness_list().reason();
  if (!used_tails && view_.uses_tails) CAIRN_LOG(Info, "changes are committed to the masters' tails");
  if (used_tails && !view_.uses_tails)
    CAIRN_LOG(Info, "changes are committed to etcd, not to the tails: {}", view_.why_no_tails);
  next_step_ns_ = std::max(deps_.log.next_beat_ns(), deps_.clock.NowNanos() + kNanosPerMilli);
}

void RoleMachine::NoteEndOfTerm() {
  Become(MasterRole::kStandby, deps_.log.term_status().message());
  view_.leader.clear();
  view_.leader_address.clear();
  next_step_ns_ = deps_.clock.NowNanos();
}

void RoleMachine::NoteState(const LogState& state) {
  election_.Observe(state);
  if (Witness* witness = deps_.client.options().witness) witness->Observe(state);
  view_.uses_tails = !state.head->witnesses().empty();
  view_.why_no_tails.clear();
  view_.etcd = Status::Ok();
  view_.identity = state.identity.value;
  view_.epoch = state.head->epoch();
  view_.end = state.head->end();
  const bool led =
      election_.LeaderMayBeAlive(state) && state.term->address() != deps_.client.options().address;
  view_.leader = led ? state.term->leader() : "";
  view_.leader_address = led ? state.term->address() : "";
}

Status RoleMachine::StepAsStandby() {
  CAIRN_ASSIGN_OR_RETURN(const StoreFacts store, ReadStoreFacts(deps_.store));
  view_.applied = store.position;
  const Result<LogState> state = deps_.members.Refresh();
  if (!state.ok()) {
    NoteEtcdError(state.status());
    return Status::Ok();
  }
  using enum LogAdmission::Action;
  const LogAdmission admission = AdmitWithMarks(store, *state, deps_.client.options());
  may_report_ = admission.action != kStayOut;
  NoteState(may_report_ ? *state : LogState());
  view_.gave_way = !store.blank && HasGivenWay(deps_.store, *state);
  if (admission.action == kStayOut) (void)ClaimLog(deps_.client, store, *state);  // the next step tries again
  switch (admission.action) {
    case kFollow:
      if (store.founding) CAIRN_RETURN_IF_ERROR(ConfirmFounding());
      return Follow(*state);
    case kFound:
      Become(MasterRole::kJoining, admission.reason);
      return deps_.reporter.published() ? Found(store, *state) : Status::Ok();
    case kSeed:
      NeedSeed(*state, admission.reason);
      break;
    case kWait:
      Become(MasterRole::kJoining, admission.reason);
      break;
    case kRefuse:
    case kStayOut:
      Become(MasterRole::kRefused, admission.reason);
      break;
  }
  return Status::Ok();
}

// The store is marked first. In the other order, a crash would leave a log that no store belongs to.
Status RoleMachine::Found(const StoreFacts& store, const LogState& state) {
  const ReplicationOptions& options = deps_.client.options();
  proto::LogPosition start = store.position;
  if (!store.founding) {
    start.set_log_id(options.new_log_id);
    MetaTxn txn(deps_.store.Latest());
    SetLogPosition(&txn, start);
    txn.Put(Family::kMeta, kFoundingKey, "");
    CAIRN_RETURN_IF_ERROR(deps_.store.Commit(&txn));
  }
  CAIRN_RETURN_IF_ERROR(deps_.store.SyncLog());
  proto::LogIdentity identity;
  identity.set_cluster(store.cluster.ToString());
  identity.set_peer_secret(options.new_peer_secret);
  identity.set_admin_token(options.new_admin_token);
  identity.set_gave_way(state.identity->gave_way());
  // Only the store that closed the preceding log is known to hold all of it, and may replace the others.
  if (store.left_log == state.identity->previous().SerializeAsString())
    *identity.mutable_previous() = state.identity->previous();
  if (const Result<bool> founded = deps_.client.Found(state, identity, start); founded.ok()) {
    next_step_ns_ = deps_.clock.NowNanos();
  } else {
    NoteEtcdError(founded.status());
  }
  return Status::Ok();
}

// From here on, an empty etcd means that the log was lost.
Status RoleMachine::ConfirmFounding() {
  MetaTxn txn(deps_.store.Latest());
  txn.Delete(Family::kMeta, kFoundingKey);
  txn.Delete(Family::kMeta, kLeftLogKey);
  CAIRN_RETURN_IF_ERROR(deps_.store.Commit(&txn));
  return deps_.store.SyncLog();
}

void RoleMachine::NeedSeed(const LogState& state, const std::string& why) {
  if (report_.seeding_since.log_id() != state.head->end().log_id()) report_.seeding_since = state.head->end();
  std::string reason = "copying the metadata from another master, because " + why;
  if (view_.leader.empty() && std::ranges::none_of(deps_.members.All(), &MemberView::follows))
    reason += "; no running master has the metadata: start one that has, or restore a backup";
  Become(MasterRole::kNeedsSeed, std::move(reason));
  // The copy may begin only when the member record keeps the log from being trimmed.
  if (deps_.reporter.published() != proto::LogMember::SEEDING) view_.role = MasterRole::kJoining;
}

Status RoleMachine::Follow(const LogState& state) {
  const Result<bool> reached = follower_.Advance(state.head->end());
  if (!reached.ok()) return NoteFollowError(reached.status(), state);
  report_.disk_full = false;
  CAIRN_ASSIGN_OR_RETURN(view_.applied, ReadLogPosition(*deps_.store.Latest()));
  if (IsAheadOfLog(view_.applied, state.head.value) && deps_.client.Holds(LogRule::kChainIsChecked))
    return NoteFollowError(
        {StatusCode::kFailedPrecondition, "this store holds changes that are ahead of etcd's log"}, state);
  if (*reached) {
    divergence_ = Status::Ok();
  } else {
    next_step_ns_ = deps_.clock.NowNanos();
  }
  const std::string& name = deps_.client.options().name;
  Become(MasterRole::kStandby,
         view_.leader.empty()
             ? name + " is a standby; the masters are electing a leader"
             : fmt::format("{} is a standby; {} at {} leads", name, view_.leader, view_.leader_address));
  const auto& unfit_to_lead = deps_.client.options().unfit_to_lead;
  if (!deps_.reporter.published()) {
    view_.role = MasterRole::kJoining;
    view_.reason = fmt::format("checking that no other master is named '{}' or has its address", name);
  } else if (std::string why = unfit_to_lead ? unfit_to_lead() : ""; !why.empty()) {
    Become(MasterRole::kRefused, std::move(why));
  } else if (*reached || !deps_.client.Holds(LogRule::kCatchUpBeforeLeading)) {
    Campaign(state);
  }
  return Status::Ok();
}

Status RoleMachine::NoteFollowError(const Status& error, const LogState& state) {
  switch (error.code()) {
    case StatusCode::kUnavailable:
      NoteEtcdError(error);
      return Status::Ok();
    case StatusCode::kFailedPrecondition:
      divergence_ = error;
      [[fallthrough]];
    case StatusCode::kSequenceGap:
      if (divergence_.ok()) {
        NeedSeed(state, error.message());
      } else {
        Become(MasterRole::kRefused, fmt::format("{}; {}", divergence_.message(), kEtcdRecoveryAdvice));
      }
      break;
    case StatusCode::kNoSpace:
      report_.disk_full = true;
      [[fallthrough]];
    case StatusCode::kVersionMismatch:
      Become(MasterRole::kRefused, error.message());
      break;
    default:
      return error;
  }
  // Each further attempt reads a page from etcd.
  if (view_.role != MasterRole::kJoining)
    next_step_ns_ = deps_.clock.NowNanos() + deps_.client.options().report_ns;
  return Status::Ok();
}

void RoleMachine::Campaign(const LogState& state) {
  const ReplicationOptions& options = deps_.client.options();
  const int64_t due_ns =
      election_.DueNanos(state) + (deps_.reporter.short_of_space() ? options.head_start_ns : 0);
  const int64_t sent_ns = deps_.clock.NowNanos();
  if (sent_ns < due_ns) {
    next_step_ns_ = std::min(next_step_ns_, due_ns);
    return;
  }
  if (const auto* ahead = MemberAheadOfLog(state);
      ahead != nullptr && options.rules.Hold(LogRule::kPeersWitnessTheLog)) {
    return Become(MasterRole::kRefused,
                  fmt::format("the store of {} holds batch {}, which is ahead of etcd's log; {}",
                              ahead->name(), ahead->applied().sequence(), kEtcdRecoveryAdvice));
  }
  if (!state.head->witnesses().empty()) {
    const Status ended = EndTermFromTail(deps_.client, state, view_.applied);
    if (ended.code() == StatusCode::kFailedPrecondition) return Become(MasterRole::kStandby, ended.message());
    if (!ended.ok()) return NoteEtcdError(ended);
    next_step_ns_ = sent_ns;
    return;
  }
  if (const auto claim = ClaimToHonour(deps_.client, deps_.store, state.head->end().log_id())) {
    if (const Status closed = GiveWay(deps_.client, state, *claim); !closed.ok()) NoteEtcdError(closed);
    return;
  }
  const Result<std::optional<proto::LogHead>> head = election_.Campaign(state);
  if (!head.ok()) return NoteEtcdError(head.status());
  if (!head->has_value()) return;
  deps_.log.Lead(**head, sent_ns);
  Become(MasterRole::kLeader, "");
  view_.epoch = deps_.log.head().epoch();
  view_.leader = options.name;
  view_.leader_address = options.address;
}

}  // namespace cairn::master
