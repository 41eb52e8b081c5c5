// What a broken stream, another master or the end of the session does to locks, and what the master is told of them when it is back.
#include <algorithm>

#include "client/locks/lock_client.h"
#include "client/locks/lock_values.h"
#include "common/log.h"

namespace cairn::client {

using locks::Lock;
using locks::LockType;

void LockClient::Claims(proto::Hello* hello) const {
  std::lock_guard lock(mu_);
  // Not what a request without an answer may have given up: somebody else may have it by now, and would lose it to this claim.
  locks::LockTable kept = table_;
  for (const auto& [ticket, op] : ops_) {
    if (op.state != State::kAsking) continue;
    Lock less = op.lock;
    if (less.space == locks::LockSpace::kFlock && !kept.Covers(less)) less.type = LockType::kUnlock;  // a conversion lets go first
    if (less.type == LockType::kUnlock || kept.Covers(less)) kept.Assign(less);
  }
  for (const Lock& held : kept.Held()) Fill(held, hello->add_locks());
  for (const auto& [inode, used] : delegated_) hello->add_delegated_locks(inode.value());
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

void LockClient::OnResumed(const proto::HelloReply& reply, bool restarted) {
  std::lock_guard lock(mu_);
  for (const uint64_t inode : reply.lost_delegations()) delegated_.erase(InodeId(inode));
  std::set<uint64_t> handles;
  for (const proto::FileLock& one : reply.lost_locks()) {
    if (!restarted && IsBeingChanged(FromProto(one))) continue;
    CAIRN_LOG(Warning, "a lock on inode {} (process {}) was lost while the master was away", one.inode(),
              one.pid());
    Lose(FromProto(one), &handles);
  }
  LoseHandles(handles);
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
  }
  Finish(std::move(finished));
}

}  // namespace cairn::client
