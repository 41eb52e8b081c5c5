// What a broken stream, another master or the end of the session does to locks, and what the master is told of them when it is back.
#include <algorithm>
#include <utility>

#include "client/locks/lock_client.h"
#include "client/locks/lock_values.h"
#include "common/log.h"
#include "proto/cairn/handover.pb.h"

namespace cairn::client {

using locks::Lock;
using locks::LockType;

namespace {

// The parts of `range` that its owner holds exclusively.
std::vector<Lock> ExclusivePartsOf(const Lock& range, const locks::LockTable& table) {
  std::vector<Lock> parts;
  if (!table.HoldsOverlapping(range)) return parts;
  for (Lock held : table.HeldOn(range.inode)) {
    if (held.space != range.space || held.owner != range.owner || held.type != LockType::kExclusive) continue;
    held.start = std::max(held.start, range.start);
    held.end = std::min(held.end, range.end);
    if (held.start <= held.end) parts.push_back(held);
  }
  return parts;
}

Lock AsSharedLock(Lock lock) {
  lock.type = LockType::kShared;
  return lock;
}

}  // namespace

locks::LockTable LockClient::SurelyHeld() const {
  locks::LockTable kept = table_;
  for (const auto& [ticket, op] : ops_) {
    if (op.MayHaveDowngraded()) {
      for (const Lock& part : ExclusivePartsOf(op.lock, kept)) kept.Assign(AsSharedLock(part));
    } else if (op.state == State::kAsking) {
      Lock less = op.lock;
      if (less.space == locks::LockSpace::kFlock && !kept.Covers(less)) less.type = LockType::kUnlock;  // a conversion lets go first
      if (less.type == LockType::kUnlock || kept.Covers(less)) kept.Assign(less);
    }
  }
  return kept;
}

void LockClient::Claims(proto::Hello* hello) {
  std::lock_guard lock(mu_);
  // Not what a request without an answer may have given up: somebody else may have it by now, and would lose it to this claim.
  for (const Lock& held : claimed_.emplace(SurelyHeld()).Held()) Fill(held, hello->add_locks());
  for (const auto& [inode, used] : delegated_) hello->add_delegated_locks(inode.value());
}

void LockClient::NoteLesserClaims() {
  for (auto& [ticket, op] : ops_) op.claimed_less |= op.MayHaveDowngraded();
}

// A request that fails changes nothing: its caller goes on as the holder of an exclusive lock, so it is told only when that is true again.
void LockClient::TakeBack(uint64_t ticket, Op* failed, const Status& status, Finished* finished) {
  if (ExclusivePartsOf(failed->lock, table_).empty()) return;
  // What other requests are giving up is left to them.
  const std::vector<Lock> parts = ExclusivePartsOf(failed->lock, SurelyHeld());
  NoteLesserClaims();
  for (const Lock& part : parts) {
    const bool last = &part == &parts.back();  // the answers come in order
    const auto op = ops_.emplace(last ? ticket : next_ticket_++, Op{.lock = part, .refused_before = true, .takes_back = true}).first;
    if (last && failed->done) {
      op->second.done = [done = std::exchange(failed->done, nullptr), status](const Status& taken) { done(taken.ok() ? status : taken); };
    }
    if (!DecideHere(op, finished)) Ask(op, true);
  }
}

void LockClient::LoseExclusive(const Lock& lock) {
  std::set<uint64_t> handles;
  for (const Lock& part : ExclusivePartsOf(lock, table_)) {
    CAIRN_LOG(Warning, "an exclusive lock on inode {} (process {}) may have become a shared one while the master was away", part.inode.value(), part.pid);
    Lose(part, &handles);
    table_.Assign(AsSharedLock(part));  // the master has that one, and closing the file must give it back
  }
  LoseHandles(handles);
}

void LockClient::Lose(const Lock& lock, std::set<uint64_t>* handles) {
  Lock gone = lock;
  gone.type = LockType::kUnlock;
  table_.Assign(gone);
  const auto file = files_.find(lock.inode);
  if (file == files_.end()) return;
  const auto owner = file->second.handles_of.find(lock.owner.owner);
  if (owner == file->second.handles_of.end()) return;
  handles->insert(owner->second.begin(), owner->second.end());
}

void LockClient::LoseHandles(const std::set<uint64_t>& handles) {
  lost_handles_.insert(handles.begin(), handles.end());
  for (const uint64_t handle : handles) lose_handle_(static_cast<Handle>(handle));
}

void LockClient::OnLost(const proto::FileLockList& lost) {
  std::lock_guard lock(mu_);
  std::set<uint64_t> handles;
  for (const proto::FileLock& one : lost.locks()) {
    CAIRN_LOG(Warning, "a lock on inode {} (process {}) was broken by an administrator", one.inode(),
              one.pid());
    Lose(FromProto(one), &handles);
  }
  LoseHandles(handles);
}

// A conversion to a shared lock whose answer was lost: the master has carried it out, and knows the old lock no more.
bool LockClient::IsBeingChanged(const Lock& lock) const {
  return std::any_of(ops_.begin(), ops_.end(), [&lock](const auto& entry) {
    const Op& op = entry.second;
    return op.state == State::kAsking && op.lock.inode == lock.inode && op.lock.space == lock.space && op.lock.owner == lock.owner &&
           op.lock.type == LockType::kShared && lock.type == LockType::kExclusive && op.lock.start <= lock.end && lock.start <= op.lock.end;
  });
}

void LockClient::LoseDelegation(InodeId inode, std::set<uint64_t>* handles) {
  delegated_.erase(inode);
  if (!claimed_) return;
  for (const Lock& held : table_.HeldOn(inode)) {
    if (claimed_->Covers(held)) {
      Lock taken_again = held;
      taken_again.type = LockType::kUnlock;
      released_while_away_.Assign(taken_again);
    } else {
      Lose(held, handles);
      released_while_away_.Assign(held);
    }
  }
  for (Lock released : released_while_away_.HeldOn(inode)) {
    released.type = LockType::kUnlock;
    Ask(ops_.emplace(next_ticket_++, Op{.lock = released}).first, true);
  }
}

void LockClient::OnResumed(const proto::HelloReply& reply, bool restarted) {
  std::lock_guard lock(mu_);
  std::set<uint64_t> handles;
  for (const uint64_t inode : reply.lost_delegations()) LoseDelegation(InodeId(inode), &handles);
  claimed_.reset();
  std::vector<locks::LockDecision> nobody;
  released_while_away_.DropSession(kSelf, &nobody);
  for (const proto::FileLock& one : reply.lost_locks()) {
    if (!restarted && IsBeingChanged(FromProto(one))) continue;
    CAIRN_LOG(Warning, "a lock on inode {} (process {}) was lost while the master was away", one.inode(),
              one.pid());
    Lose(FromProto(one), &handles);
  }
  LoseHandles(handles);
  NoteLesserClaims();
  // What the master decided while it could not tell, or forgot, is asked for again.
  for (auto it = ops_.begin(); it != ops_.end(); ++it) {
    if (it->second.state == State::kWaiting) Ask(it, true);
  }
}

void LockClient::OnSessionLost() {
  Finished finished;
  {
    std::lock_guard lock(mu_);
    std::set<uint64_t> handles;
    const std::vector<Lock> held = table_.Held();
    for (const Lock& lock_held : held) Lose(lock_held, &handles);
    LoseHandles(handles);
    delegated_.clear();
    claimed_.reset();
    if (!held.empty()) {
      CAIRN_LOG(Warning,
                "{} locks were lost with the session; {} descriptors answer EIO until they are closed",
                held.size(), handles.size());
    }
    for (auto it = ops_.begin(); it != ops_.end();) {
      const auto op = it++;
      if (op->second.state != State::kWaiting) continue;  // those that ask are sent again by the session
      if (lost_handles_.contains(static_cast<uint64_t>(op->second.handle))) {
        Finish(op, LostHandle(), &finished);
      } else if (!op->second.done) {
        Finish(op, Status::Ok(), &finished);
      } else {
        Ask(op, true);
      }
    }
    RunDeferred(&finished);
  }
  Finish(std::move(finished));
}

void LockClient::WithdrawWaits() {
  std::lock_guard lock(mu_);
  for (auto& [ticket, op] : ops_) {
    if (op.state != State::kWaiting) continue;
    op.cancel = true;
    SendCancel(ticket, op, true);
  }
}

bool LockClient::Export(proto::ClientHandover* record) const {
  std::lock_guard lock(mu_);
  for (const Lock& held : table_.Held()) Fill(held, record->mutable_hello()->add_locks());
  for (const auto& [inode, used] : delegated_) record->mutable_hello()->add_delegated_locks(inode.value());
  for (const auto& [inode, file] : files_) {
    for (const auto& [owner, handles] : file.handles_of) {
      for (const uint64_t handle : handles) {
        proto::ClientHandover::LockUse* use = record->add_lock_uses();
        use->set_inode(inode.value());
        use->set_owner(owner);
        use->set_handle(handle);
      }
    }
  }
  record->set_next_lock_ticket(next_ticket_);
  return ops_.empty();
}

void LockClient::Import(const proto::ClientHandover& record) {
  std::lock_guard lock(mu_);
  for (const proto::FileLock& held : record.hello().locks()) table_.Assign(FromProto(held));
  for (const uint64_t inode : record.hello().delegated_locks()) delegated_[InodeId(inode)] = ++uses_;
  for (const auto& use : record.lock_uses()) files_[InodeId(use.inode())].handles_of[use.owner()].insert(use.handle());
  for (const auto& handle : record.handles()) {
    if (handle.lock_lost()) lost_handles_.insert(handle.number());
  }
  next_ticket_ = record.next_lock_ticket();
}

}  // namespace cairn::client
