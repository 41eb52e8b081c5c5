#include "master/sessions/file_locks.h"

#include <algorithm>

#include "common/escape.h"
#include "common/log.h"
#include "master/log/commit_pipeline.h"
#include "master/runtime/conversions.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/broken_locks.h"
#include "master/sessions/lock_contests.h"
#include "master/sessions/session_registry.h"
#include "master/sessions/session_sender.h"
#include "master/state/queries.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

using locks::Lock;
using locks::LockDecision;
using locks::LockOutcome;
using locks::LockSpace;
using locks::LockType;

constexpr size_t kMaxContended = 10'000;
constexpr size_t kMaxDelegations = 10'000;  // of one session
constexpr int kAloneForDelegation = 16;
constexpr int64_t kContestRetryNanos = 100 * kNanosPerMilli;

proto::MasterMessage Decided(uint64_t ticket, const Status& status) {
  proto::MasterMessage message;
  proto::LockDecided* decided = message.mutable_notice()->mutable_lock_decided();
  decided->set_ticket(ticket);
  *decided->mutable_status() = ToProto(status);
  return message;
}

}  // namespace

Lock FromProto(const proto::FileLock& lock, SessionId session) {
  return {.inode = InodeId(lock.inode()),
          .space = static_cast<LockSpace>(lock.space()),
          .owner = {session, lock.owner()},
          .type = static_cast<LockType>(lock.type()),
          .start = lock.start(),
          .end = lock.end(),
          .pid = lock.pid(),
          .open_description = lock.open_description()};
}

proto::FileLock ToProto(const Lock& lock) {
  proto::FileLock out;
  out.set_inode(lock.inode.value());
  out.set_space(static_cast<proto::LockSpace>(lock.space));
  out.set_type(static_cast<proto::LockType>(lock.type));
  out.set_owner(lock.owner.owner);
  out.set_start(lock.start);
  out.set_end(lock.end);
  out.set_pid(lock.pid);
  out.set_open_description(lock.open_description);
  return out;
}

Status CheckLock(const proto::FileLock& lock) {
  if (!proto::LockSpace_IsValid(lock.space()) || !proto::LockType_IsValid(lock.type())) {
    return {StatusCode::kNotSupported, "this master does not know that kind of lock"};
  }
  if (lock.start() > lock.end() || lock.end() > locks::kMaxOffset) {
    return {StatusCode::kInvalidArgument, "a lock needs a range within 0 .. 2^63 - 1"};
  }
  return Status::Ok();
}

void FileLocks::Contend(InodeId inode, SessionId session) {
  const auto [it, fresh] = contended_.try_emplace(inode);
  it->second = {session, 0};
  if (!fresh) return;
  contended_order_.push_back(inode);
  if (contended_order_.size() > kMaxContended) {
    contended_.erase(contended_order_.front());
    contended_order_.pop_front();
  }
}

void FileLocks::NoteUse(InodeId inode, SessionId session) {
  const auto it = contended_.find(inode);
  if (it == contended_.end()) return;
  if (it->second.last == session) {
    ++it->second.alone;
  } else {
    it->second = {session, 0};
  }
}

void FileLocks::SendRecall(InodeId inode, SessionId session) {
  proto::MasterMessage message;
  message.mutable_notice()->set_return_locks(inode.value());
  deps_.to_sessions.Send(session, std::move(message));
}

bool FileLocks::Settled(InodeId inode, SessionId session, OperationId operation) {
  const auto it = delegations_.find(inode);
  if (it == delegations_.end() || it->second.session == session) return true;
  Delegation& delegation = it->second;
  if (deps_.sessions.IsCourtesy(delegation.session)) {
    if (session) RevokeDelegation(inode);  // not for an administrator's listing
    return true;
  }
  if (session) Contend(inode, session);
  delegation.waiting.insert(operation);
  if (!delegation.recalled) {
    delegation.recalled = true;
    // As for leases: one that is alive answers at once.
    delegation.deadline_ns =
        deps_.time.now() + (deps_.options.session_lease_ms + deps_.options.write_timeout_ms) * kNanosPerMilli;
    SendRecall(inode, delegation.session);
  }
  return false;
}

void FileLocks::EndDelegation(InodeId inode) {
  const auto it = delegations_.find(inode);
  if (it == delegations_.end()) return;
  const auto of = delegated_to_.find(it->second.session);
  of->second.erase(inode);
  if (of->second.empty()) delegated_to_.erase(of);
  for (const OperationId operation : it->second.waiting) deps_.scheduler.Wake(operation);
  delegations_.erase(it);
}

void FileLocks::RevokeDelegation(InodeId inode) {
  revoked_from_[DecidedBy(inode)].insert(inode);
  for (const Lock& held : table_.HeldOn(inode)) Release(held);
  EndDelegation(inode);
}

void FileLocks::Release(Lock lock) {
  lock.type = LockType::kUnlock;
  std::vector<LockDecision> decided;
  table_.Set(lock, &decided);
  Tell(decided);
}

bool FileLocks::Contest(const Lock& request, OperationId operation) {
  if (request.type == LockType::kUnlock || !deps_.contests.Watched(request.inode) || table_.Covers(request)) return true;
  if (!deps_.sessions.MayContest(request.owner.session, deps_.time.now())) {
    deps_.scheduler.WakeAt(deps_.time.now() + kContestRetryNanos, operation);
    return false;
  }
  // After a loss of power the holder would be given its lock back otherwise.
  if (const uint64_t index = deps_.contests.Record(request); index > deps_.pipeline.durable_index()) {
    deps_.pipeline.WhenDurable(index, deps_.scheduler.Waker(operation));
    return false;
  }
  for (const Lock& held : table_.HeldOn(request.inode)) {
    const bool overlaps = held.space == LockSpace::kFlock || (held.start <= request.end && request.start <= held.end);
    const bool excludes = held.type == LockType::kExclusive || request.type == LockType::kExclusive;
    if (held.space != request.space || !overlaps || !excludes || !deps_.sessions.IsCourtesy(held.owner.session)) continue;
    CAIRN_LOG(Warning, "a {} lock of inode {}, held {}, is revoked: its client is silent", KindOf(held), held.inode.value(), Describe(held));
    Release(held);
  }
  return true;
}

bool FileLocks::HoldersHaveAnswered(const Lock& request, OperationId operation, HolderQuestions::Inquiry* inquiry) {
  if (request.type == LockType::kUnlock || !deps_.options.rules.Hold(ServiceRule::kHolderIsAsked)) return true;
  const std::optional<Lock> held = table_.Conflict(request);
  if (!held || held->owner.session == request.owner.session) return true;  // its client looks for itself
  const HolderQuestions::Next next = questions_.Consider(request.inode, held->owner.session, operation, inquiry);
  if (next == HolderQuestions::Next::kAsk) SendRecall(request.inode, held->owner.session);
  return next == HolderQuestions::Next::kRefuse;
}

void FileLocks::ContestForWaiters() {
  for (const auto& waiting : table_.Waiters()) Contest(waiting.request, OperationId{});
}

void FileLocks::Tell(const std::vector<LockDecision>& decided) {
  if (!deps_.options.rules.Hold(ServiceRule::kLockWaiterIsTold)) return;
  for (const LockDecision& decision : decided) {
    const Status status =
        decision.outcome == LockOutcome::kGranted
            ? Status::Ok()
            : Status(StatusCode::kDeadlock,
                     "waiting for this lock would never end: its holders wait for the caller");
    deps_.to_sessions.Send(decision.waiter.session, Decided(decision.waiter.ticket, status));
  }
}

LockOutcome FileLocks::Set(const Lock& request, bool wait, uint64_t ticket) {
  BrokenLocks(deps_.pipeline, request.owner.session).Forget(request.inode);
  std::vector<LockDecision> decided;
  const LockOutcome outcome =
      wait ? table_.SetOrWait(request, ticket, &decided) : table_.Set(request, &decided);
  Tell(decided);
  if (outcome == LockOutcome::kConflict || outcome == LockOutcome::kQueued) {
    Contend(request.inode, request.owner.session);
  } else {
    NoteUse(request.inode, request.owner.session);
  }
  return outcome;
}

bool FileLocks::Cancel(SessionId session, uint64_t ticket) { return table_.Cancel({session, ticket}); }

bool FileLocks::Delegate(InodeId inode, SessionId session) {
  const auto it = delegations_.find(inode);
  if (it != delegations_.end()) return it->second.session == session && !it->second.recalled;
  const auto contended = contended_.find(inode);
  if (contended != contended_.end() && contended->second.alone < kAloneForDelegation) return false;
  const auto of = delegated_to_.find(session);
  if (of != delegated_to_.end() && of->second.size() >= kMaxDelegations) return false;
  for (const Lock& held : table_.HeldOn(inode)) {
    if (held.owner.session != session) return false;
  }
  if (!table_.WaitersOn(inode).empty() || !deps_.contests.AllowsDelegation(inode)) return false;
  delegations_[inode] = {.session = session};
  delegated_to_[session].insert(inode);
  return true;
}

void FileLocks::Return(SessionId session, const proto::ReturnLocksOp& op) {
  const InodeId inode(op.inode());
  questions_.OnAnswer(inode, session);
  const auto it = delegations_.find(inode);
  if (it == delegations_.end() || it->second.session != session) return;  // repeated, or over meanwhile
  if (!op.unused()) {
    for (const Lock& held : table_.HeldOn(inode)) {
      Lock gone = held;
      gone.type = LockType::kUnlock;
      table_.Assign(gone);
    }
    for (const proto::FileLock& lock : op.locks()) {
      Lock held = FromProto(lock, session);
      held.inode = inode;
      if (CheckLock(lock).ok() && held.type != LockType::kUnlock) table_.Assign(held);
    }
  }
  EndDelegation(inode);
}

void FileLocks::Claim(const Session& claimant, const proto::Hello& hello, bool after_restart,
                      proto::HelloReply* reply) {
  const SessionId session = claimant.id;
  const bool lapsed = claimant.unconfirmed_since != 0;
  const auto revoked = revoked_from_.extract(session);
  deps_.contests.Unwatch(session);
  constexpr int kMostLookedUp = 2048;  // in one round; a lock on a file that is gone harms nobody
  const bool many = hello.locks_size() + hello.delegated_locks_size() > kMostLookedUp;
  const auto exists = [&](InodeId inode) { return many || InodeExists(deps_.meta, inode); };
  const BrokenLocks broken(deps_.pipeline, session);
  const std::set<uint64_t> with_broken = hello.locks().empty() ? std::set<uint64_t>() : broken.Inodes();
  std::set<uint64_t> delegated;
  for (const uint64_t number : hello.delegated_locks()) {
    const InodeId inode(number);
    const auto it = delegations_.find(inode);
    bool kept = it != delegations_.end() && it->second.session == session;
    if (!kept && after_restart && !lapsed && it == delegations_.end() && exists(inode)) {
      kept = table_.HeldOn(inode).empty() && table_.WaitersOn(inode).empty();
      if (kept) {
        delegations_[inode] = {.session = session};
        delegated_to_[session].insert(inode);
      }
    }
    if (kept) {
      delegated.insert(number);
    } else {
      reply->add_lost_delegations(number);
    }
  }
  for (const proto::FileLock& claim : hello.locks()) {
    const Lock lock = FromProto(claim, session);
    if (!CheckLock(claim).ok() || lock.type == LockType::kUnlock) continue;
    if (delegated.contains(claim.inode())) {
      if (after_restart) table_.Assign(lock);
      continue;
    }
    // Its holder decides them, or is just giving that back with them: the message may be sent again behind this one.
    if (DecidedBy(lock.inode) == session) continue;
    if (after_restart && !deps_.options.rules.Hold(ServiceRule::kLocksAreReclaimed)) continue;
    bool kept = false;
    if (after_restart || (!revoked.empty() && revoked.mapped().contains(lock.inode))) {
      const bool contested = lapsed && deps_.options.rules.Hold(ServiceRule::kContestedLockIsLost) &&
                             (DecidedBy(lock.inode) || deps_.contests.Contested(lock, claimant.unconfirmed_since));
      std::vector<LockDecision> decided;
      kept = !contested && !(with_broken.contains(claim.inode()) && broken.Contains(claim)) &&
             exists(lock.inode) && table_.Set(lock, &decided) == LockOutcome::kGranted;
      Tell(decided);
    } else {
      kept = table_.Covers(lock);
    }
    if (kept || !deps_.options.rules.Hold(ServiceRule::kLostLockIsTold)) continue;
    *reply->add_lost_locks() = claim;
    // The client forgets all of it, so nobody would give back the rest of a lock that was revoked in part.
    // One that is whole but shared is a downgrade whose answer was lost, and stays.
    Lock shared = lock;
    shared.type = LockType::kShared;
    if (!table_.Covers(shared)) Release(lock);
  }
}

void FileLocks::Resumed(SessionId session) {
  questions_.Forget(session);
  const auto of = delegated_to_.find(session);
  if (of == delegated_to_.end()) return;
  for (InodeId inode : of->second) {
    if (delegations_.at(inode).recalled) SendRecall(inode, session);
  }
}

void FileLocks::SessionLapsed(const Session& session) {
  // Its client asks again when it returns.
  for (const auto& waiting : table_.Waiters()) {
    if (waiting.key.session == session.id) table_.Cancel(waiting.key);
  }
  std::set<InodeId> files;
  if (const auto of = delegated_to_.find(session.id); of != delegated_to_.end()) files = of->second;
  for (const InodeId inode : files) {
    if (delegations_.at(inode).recalled) RevokeDelegation(inode);
  }
  for (const Lock& held : table_.HeldBy(session.id)) files.insert(held.inode);
  deps_.contests.Watch(session.id, session.lapse, files);
}

void FileLocks::SessionEnded(SessionId session) {
  BrokenLocks(deps_.pipeline, session).ForgetAll();
  deps_.contests.Unwatch(session);
  revoked_from_.erase(session);
  questions_.Forget(session);
  std::vector<LockDecision> decided;
  table_.DropSession(session, &decided);
  Tell(decided);
  const auto of = delegated_to_.find(session);
  if (of == delegated_to_.end()) return;
  const std::set<InodeId> inodes = of->second;
  for (InodeId inode : inodes) EndDelegation(inode);
}

void FileLocks::InodeGone(InodeId inode) {
  for (const locks::WaiterKey& waiter : table_.DropInode(inode)) {
    deps_.to_sessions.Send(waiter.session, Decided(waiter.ticket, {StatusCode::kStaleHandle, "the file is gone"}));
  }
  EndDelegation(inode);
  contended_.erase(inode);
}

std::set<SessionId> FileLocks::Overdue() const {
  std::set<SessionId> overdue;
  for (const auto& [inode, delegation] : delegations_) {
    if (delegation.recalled && deps_.time.now() >= delegation.deadline_ns) overdue.insert(delegation.session);
  }
  return overdue;
}

std::vector<InodeId> FileLocks::Delegated() const {
  std::vector<InodeId> inodes;
  for (const auto& [inode, delegation] : delegations_) inodes.push_back(inode);
  return inodes;
}

SessionId FileLocks::DecidedBy(InodeId inode) const {
  const auto it = delegations_.find(inode);
  return it == delegations_.end() ? SessionId{} : it->second.session;
}

std::string Describe(const Lock& lock) {
  return std::string(lock.type == LockType::kExclusive ? "exclusively" : "shared") + " by session " +
         std::to_string(lock.owner.session.value());
}

const char* KindOf(const Lock& lock) {
  if (lock.space == LockSpace::kFlock) return "flock";
  return lock.open_description ? "ofd" : "posix";
}

proto::LockStatus FileLocks::StatusOf(const Lock& lock, bool waiting) const {
  proto::LockStatus status;
  status.set_inode(lock.inode.value());
  status.set_path(PathOf(deps_.meta, lock.inode));
  status.set_kind(KindOf(lock));
  status.set_type(lock.type == LockType::kExclusive ? "exclusive" : "shared");
  status.set_start(lock.start);
  status.set_end(lock.end);
  status.set_to_end(lock.end == locks::kMaxOffset);
  status.set_session(lock.owner.session.value());
  if (const Session* session = deps_.sessions.Find(lock.owner.session))
    status.set_client_name(EncodeName(session->client_name));
  status.set_owner(lock.owner.owner);
  status.set_pid(lock.pid);
  status.set_waiting(waiting);
  return status;
}

void FileLocks::Fill(InodeId inode, proto::LocksResponse* response) const {
  for (const Lock& lock : inode ? table_.HeldOn(inode) : table_.Held())
    *response->add_locks() = StatusOf(lock, false);
  for (const auto& waiting : inode ? table_.WaitersOn(inode) : table_.Waiters()) {
    *response->add_locks() = StatusOf(waiting.request, true);
  }
}

std::vector<Lock> FileLocks::Break(InodeId inode, SessionId session, uint64_t owner) {
  std::vector<Lock> broken;
  std::map<SessionId, proto::MasterMessage> notices;
  for (const Lock& lock : table_.HeldOn(inode)) {
    if (session && lock.owner.session != session) continue;
    if (owner != 0 && lock.owner.owner != owner) continue;
    broken.push_back(lock);
    *notices[lock.owner.session].mutable_notice()->mutable_locks_lost()->add_locks() = ToProto(lock);
  }
  // The owners hear of it before anybody else hears that he has the lock.
  for (auto& [holder, message] : notices) deps_.to_sessions.Send(holder, std::move(message));
  for (const Lock& lock : broken) {
    BrokenLocks(deps_.pipeline, lock.owner.session).Add(ToProto(lock));
    if (deps_.sessions.IsCourtesy(lock.owner.session)) {  // it gets no notice, and will claim the lock
      Lock contest = lock;
      contest.type = LockType::kExclusive;
      deps_.contests.Record(contest);
      if (DecidedBy(inode)) RevokeDelegation(inode);
    }
    Release(lock);
    Contend(lock.inode, lock.owner.session);
  }
  return broken;
}

}  // namespace cairn::master
