#include "master/sessions/lease_table.h"

#include <algorithm>
#include <limits>
#include <map>
#include <queue>

#include "common/check.h"
#include "common/snapshot_inodes.h"

namespace cairn::master {

const HeldLease* LeaseTable::Find(InodeId inode, SessionId session) const {
  auto it = by_inode_.find(inode);
  return it == by_inode_.end() ? nullptr : it->second.Find(session);
}

HeldLease* LeaseTable::FindMutable(InodeId inode, SessionId session) {
  return const_cast<HeldLease*>(Find(inode, session));
}

std::vector<HeldLease> LeaseTable::Holders(InodeId inode) const {
  auto it = by_inode_.find(inode);
  return it == by_inode_.end() ? std::vector<HeldLease>{} : std::vector<HeldLease>(it->second.begin(), it->second.end());
}

SessionId LeaseTable::Writer(InodeId inode) const {
  auto it = by_inode_.find(inode);
  return it == by_inode_.end() ? SessionId{} : it->second.writer();
}

bool LeaseTable::OthersHoldMore(InodeId inode, SessionId session, LeaseMode leave) const {
  auto it = by_inode_.find(inode);
  if (it == by_inode_.end()) return false;
  const LeaseHolders& holders = it->second;
  if (leave == LeaseMode::kNone) return holders.size() > 1 || holders.Find(session) == nullptr;
  return leave == LeaseMode::kRead && holders.writer() && holders.writer() != session;
}

bool LeaseTable::Compatible(InodeId inode, SessionId session, LeaseMode mode) const {
  if (mode == LeaseMode::kNone) return true;
  return !OthersHoldMore(inode, session, mode == LeaseMode::kWrite ? LeaseMode::kNone : LeaseMode::kRead);
}

bool LeaseTable::BeforeReadersUnderRecall(InodeId inode, SessionId session, LeaseMode mode, Epoch number) const {
  const auto it = by_inode_.find(inode);
  return mode == LeaseMode::kWrite && it != by_inode_.end() && std::all_of(it->second.begin(), it->second.end(), [&](const HeldLease& held) {
           return held.session == session || (held.mode == LeaseMode::kRead && held.recalled && held.number > number);
         });
}

void LeaseTable::Index(InodeId inode, const HeldLease& lease) {
  if (IsSnapshotInode(inode)) in_snapshots_.insert(inode);
  PerSession& session = by_session_[lease.session];
  if (lease.mode == LeaseMode::kWrite) {
    session.writes.insert(inode);
  } else {
    session.reads.Put(inode);
    ++read_leases_;
  }
  if (lease.recalled) {
    recalls_.emplace(lease.recall_deadline_ns, inode, lease.session);
    session.recalled.insert(inode);
  }
}

void LeaseTable::Unindex(InodeId inode, const HeldLease& lease) {
  if (lease.recalled) recalls_.erase({lease.recall_deadline_ns, inode, lease.session});
  auto it = by_session_.find(lease.session);
  CAIRN_CHECK(it != by_session_.end());
  PerSession& session = it->second;
  session.recalled.erase(inode);
  if (lease.mode == LeaseMode::kWrite) {
    session.writes.erase(inode);
  } else {
    CAIRN_CHECK(session.reads.Erase(inode));
    --read_leases_;
  }
  if (session.reads.empty() && session.writes.empty()) by_session_.erase(it);
}

void LeaseTable::MarkDirectory(InodeId inode, uint64_t volume) {
  if (Writer(inode)) written_directories_[inode] = volume;
}

void LeaseTable::Erase(InodeId inode, SessionId session) {
  auto it = by_inode_.find(inode);
  if (it == by_inode_.end()) return;
  auto& leases = it->second;
  const HeldLease* found = leases.Find(session);
  if (found == nullptr) return;
  if (found->mode == LeaseMode::kWrite) written_directories_.erase(inode);
  Unindex(inode, *found);
  leases.Remove(session);
  if (leases.size() > 0) return;
  if (IsSnapshotInode(inode)) in_snapshots_.erase(inode);
  by_inode_.erase(it);
}

std::vector<RecallOrder> LeaseTable::Grant(InodeId inode, SessionId session, LeaseMode mode, Epoch number,
                                           int64_t now_ns) {
  CAIRN_CHECK(mode != LeaseMode::kNone);
  CAIRN_CHECK(Compatible(inode, session, mode) || BeforeReadersUnderRecall(inode, session, mode, number),
              "a lease was granted against one that is held");
  Erase(inode, session);
  HeldLease lease{.session = session, .mode = mode, .number = number};
  by_inode_[inode].Add(lease);
  Index(inode, lease);

  std::vector<RecallOrder> orders;
  const PerSession& mine = by_session_[session];
  if (mine.reads.size() <= options_.max_read_leases_per_session + mine.recalled.size()) return orders;
  // Recalled ones stay at the front until they come back, so look past them for as many as the bound is
  // exceeded by. Some more go with them, so that the next grants need not look.
  size_t excess = mine.reads.size() - options_.max_read_leases_per_session + options_.max_read_leases_per_session / 256;
  for (auto it = mine.reads.begin(); it != mine.reads.end() && excess > 0; ++it, --excess) {
    RecallForRoom(it->first, session, now_ns, &orders);
  }
  return orders;
}

std::vector<RecallOrder> LeaseTable::HoldForRecall(InodeId inode, SessionId session, Epoch number, int64_t now_ns) {
  CAIRN_CHECK(FindMutable(inode, session) == nullptr);
  const HeldLease lease{.session = session, .mode = LeaseMode::kRead, .number = number};
  by_inode_[inode].Add(lease);
  Index(inode, lease);
  return RecallOne(inode, session, LeaseMode::kNone, false, now_ns);
}

void LeaseTable::Touch(InodeId inode, SessionId session) {
  auto it = by_session_.find(session);
  if (it == by_session_.end()) return;
  it->second.reads.Touch(inode);
}

void LeaseTable::MarkCovering(InodeId root, SessionId session) {
  if (HeldLease* lease = FindMutable(root, session)) lease->covers = true;
}

void LeaseTable::RecallForRoom(InodeId inode, SessionId session, int64_t now_ns, std::vector<RecallOrder>* orders) {
  HeldLease* lease = FindMutable(inode, session);
  CAIRN_CHECK(lease != nullptr);
  if (lease->covers || lease->recalled) return;
  StartRecall(inode, *lease, LeaseMode::kNone, false, now_ns, orders);
  lease->recalled_for_room = true;
}

void LeaseTable::StartRecall(InodeId inode, HeldLease& lease, LeaseMode leave, bool deleting, int64_t now_ns,
                             std::vector<RecallOrder>* orders) {
  if (lease.mode <= leave) return;
  lease.recalled_for_room = false;
  if (lease.recalled && lease.recall_to <= leave && (lease.deleting || !deleting)) return;
  // A stricter recall replaces a weaker one but keeps its deadline: conflicting requests must not extend the
  // time that a silent holder gets.
  if (!lease.recalled) {
    lease.recalled = true;
    lease.recall_deadline_ns = now_ns + options_.recall_timeout_ns;
    lease.recall_to = leave;
    lease.deleting = deleting;
    recalls_.emplace(lease.recall_deadline_ns, inode, lease.session);
    by_session_.at(lease.session).recalled.insert(inode);
  } else {
    lease.recall_to = std::min(lease.recall_to, leave);
    lease.deleting = lease.deleting || deleting;
  }
  orders->push_back({lease.session, inode, lease.number, lease.recall_to, lease.deleting});
}

std::vector<RecallOrder> LeaseTable::RecallOthers(InodeId inode, SessionId session, LeaseMode leave,
                                                  bool deleting, int64_t now_ns) {
  std::vector<RecallOrder> orders;
  auto it = by_inode_.find(inode);
  if (it == by_inode_.end() || it->second.Repeats({session, leave, deleting})) return orders;
  for (HeldLease& lease : it->second) {
    if (lease.session != session) StartRecall(inode, lease, leave, deleting, now_ns, &orders);
    lease.recalled_by_master |= lease.recalled && !session;
  }
  return orders;
}

std::vector<RecallOrder> LeaseTable::RecallOne(InodeId inode, SessionId session, LeaseMode leave,
                                               bool deleting, int64_t now_ns) {
  std::vector<RecallOrder> orders;
  if (HeldLease* lease = FindMutable(inode, session)) {
    StartRecall(inode, *lease, leave, deleting, now_ns, &orders);
    lease->recalled_by_master = lease->recalled;
  }
  return orders;
}

std::vector<RecallOrder> LeaseTable::RecallSurplus(size_t keep, size_t most, int64_t now_ns) {
  if (read_leases_ <= keep + recalls_.size()) return {};
  std::priority_queue<std::pair<size_t, SessionId>> largest;
  for (const auto& [session, held] : by_session_) largest.emplace(held.reads.size() - std::min(held.reads.size(), held.recalled.size()), session);
  std::map<SessionId, size_t> shares;
  for (size_t left = std::min(most, read_leases_ - keep - recalls_.size()); left > 0 && largest.top().first > 0;) {
    const auto [count, session] = largest.top();
    const size_t share = std::min(left, count / 16 + 1);
    largest.pop();
    largest.emplace(count - share, session);
    shares[session] += share;
    left -= share;
  }
  std::vector<RecallOrder> orders;
  for (const auto& [session, share] : shares) {
    const size_t goal = orders.size() + share;
    for (const auto& read : by_session_.at(session).reads) {
      RecallForRoom(read.first, session, now_ns, &orders);
      if (orders.size() == goal) break;
    }
  }
  return orders;
}

bool LeaseTable::Returned(InodeId inode, SessionId session, Epoch number, LeaseMode keep) {
  HeldLease* lease = FindMutable(inode, session);
  if (lease == nullptr || lease->number != number) return false;
  if (keep >= lease->mode) {
    // Nothing was given back. A recall that wants less goes on.
    return false;
  }
  if (keep == LeaseMode::kNone) {
    Erase(inode, session);
    return true;
  }
  written_directories_.erase(inode);
  Unindex(inode, *lease);
  lease->mode = keep;
  if (lease->recalled && lease->recall_to >= keep) {
    lease->recalled = false;
    lease->recalled_by_master = false;
    lease->deleting = false;
    lease->dirty_bytes = UINT64_MAX;
  }
  Index(inode, *lease);
  return true;
}

void LeaseTable::Progress(InodeId inode, SessionId session, Epoch number, uint64_t dirty_bytes,
                          int64_t now_ns) {
  HeldLease* lease = FindMutable(inode, session);
  if (lease == nullptr || lease->number != number || !lease->recalled) return;
  if (dirty_bytes >= lease->dirty_bytes) return;
  recalls_.erase({lease->recall_deadline_ns, inode, session});
  lease->dirty_bytes = dirty_bytes;
  lease->recall_deadline_ns = now_ns + options_.recall_timeout_ns;
  recalls_.emplace(lease->recall_deadline_ns, inode, session);
}

void LeaseTable::ExtendRecalls(SessionId session, int64_t now_ns) {
  for (const RecallOrder& order : PendingRecalls(session)) {
    HeldLease& lease = *FindMutable(order.inode, session);
    recalls_.erase({lease.recall_deadline_ns, order.inode, session});
    lease.recall_deadline_ns = now_ns + options_.recall_timeout_ns;
    recalls_.emplace(lease.recall_deadline_ns, order.inode, session);
  }
}

std::vector<SessionId> LeaseTable::OverdueSessions(int64_t now_ns) const {
  std::vector<SessionId> sessions;
  for (const auto& [deadline, inode, session] : recalls_) {
    if (deadline > now_ns) break;
    if (std::find(sessions.begin(), sessions.end(), session) == sessions.end()) sessions.push_back(session);
  }
  return sessions;
}

int64_t LeaseTable::NextDeadline() const {
  return recalls_.empty() ? std::numeric_limits<int64_t>::max() : std::get<0>(*recalls_.begin());
}

std::vector<RecallOrder> LeaseTable::PendingRecalls(SessionId session) const {
  std::vector<RecallOrder> orders;
  const auto of = by_session_.find(session);
  if (of == by_session_.end()) return orders;
  for (const InodeId inode : of->second.recalled) {
    const HeldLease* lease = Find(inode, session);
    CAIRN_CHECK(lease != nullptr);
    orders.push_back({session, inode, lease->number, lease->recall_to, lease->deleting});
  }
  return orders;
}

std::vector<InodeId> LeaseTable::DropSession(SessionId session) {
  std::vector<InodeId> inodes = ReadLeases(session);
  for (InodeId inode : WriteLeases(session)) inodes.push_back(inode);
  for (InodeId inode : inodes) Erase(inode, session);
  return inodes;
}

std::vector<InodeId> LeaseTable::WriteLeases(SessionId session) const {
  auto it = by_session_.find(session);
  if (it == by_session_.end()) return {};
  return {it->second.writes.begin(), it->second.writes.end()};
}

std::vector<InodeId> LeaseTable::WrittenInodes() const {
  std::vector<InodeId> inodes;
  for (const auto& [session, held] : by_session_)
    inodes.insert(inodes.end(), held.writes.begin(), held.writes.end());
  return inodes;
}

std::vector<InodeId> LeaseTable::ReadLeases(SessionId session) const {
  auto it = by_session_.find(session);
  if (it == by_session_.end()) return {};
  std::vector<InodeId> inodes;
  inodes.reserve(it->second.reads.size());
  for (const auto& read : it->second.reads) inodes.push_back(read.first);
  return inodes;
}

size_t LeaseTable::WriteLeaseCount(SessionId session) const {
  const auto it = by_session_.find(session);
  return it == by_session_.end() ? 0 : it->second.writes.size();
}

size_t LeaseTable::ReadLeaseCount(SessionId session) const {
  auto it = by_session_.find(session);
  return it == by_session_.end() ? 0 : it->second.reads.size();
}

size_t LeaseTable::size() const {
  size_t count = 0;
  for (const auto& [inode, leases] : by_inode_) count += leases.size();
  return count;
}

}  // namespace cairn::master
