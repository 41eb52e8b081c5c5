#include "master/repair/repair_planner.h"

#include <algorithm>
#include <limits>
#include <set>
#include <tuple>

#include "common/check.h"
#include "master/placement/no_place.h"
#include "master/repair/spare_planner.h"
#include "master/repair/stripe_planner.h"

namespace cairn::master {
namespace {

std::string Seconds(int64_t nanos) {
  const int64_t tenths = (nanos + 50'000'000) / 100'000'000;
  return std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + " s";
}

}  // namespace

std::string ConditionName(ReplicaCondition condition) {
  switch (condition) {
    case ReplicaCondition::kCurrent:
      return "current";
    case ReplicaCondition::kStale:
      return "stale";
    case ReplicaCondition::kMissing:
      return "missing";
    case ReplicaCondition::kCorrupt:
      return "corrupt";
    case ReplicaCondition::kDown:
      return "unreachable";
    case ReplicaCondition::kReadOnly:
      return "read-only";
  }
  return "unknown";
}

namespace {

// The plan for one chunk under construction.
class Planner {
 public:
  Planner(const ChunkFacts& chunk, const std::vector<PlacementServer>& servers, const RepairOptions& options,
          uint64_t seed, int64_t now_ns)
      : chunk_(chunk), servers_(servers), options_(options), seed_(seed), now_ns_(now_ns) {}

  RepairPlan Run() {
    Count();
    const bool short_of_members = chunk_.members.size() < chunk_.replicas;
    const bool lacks = syncable_ != nullptr || !down_.empty() || short_of_members;
    if (!lacks && !Wishes()) return plan_;
    if (chunk_.recovering) return Wait("its replica set is being changed", now_ns_ + options_.retry_ns);
    if (chunk_.open) {
      plan_.action = RepairAction::kLowerWriter;
      plan_.reason = lacks ? "a replica was dropped while a writer has the chunk open"
                           : "a writer has the chunk open: " + wish_reason_;
      plan_.wish = !lacks;
      return plan_;
    }
    if (plan_.sources.empty()) {
      if (HealBlocks()) return plan_;
      plan_.stuck = true;
      return Wait(durable_copies_ == 0 ? "no current copy is known on any server"
                                       : "every current copy is on a server that is down",
                  now_ns_ + options_.retry_ns);
    }
    if (chunk_.members.size() > chunk_.replicas && plan_.valid_copies >= chunk_.replicas)
      return DropSurplus();
    if (syncable_ != nullptr) {
      const RepairPlan synced = SyncMember();
      if (synced.action != RepairAction::kWait || down_.empty()) return synced;
      plan_.stuck = false;
      const RepairPlan replaced = ReplaceDown();
      if (replaced.action != RepairAction::kWait) return replaced;
      plan_.reason = synced.reason;
      plan_.not_before_ns = std::min(synced.not_before_ns, replaced.not_before_ns);
      return plan_;
    }
    if (!down_.empty()) {
      const RepairPlan replaced = ReplaceDown();
      return replaced.action == RepairAction::kWait && !MayReconfigure() ? WaitForAnswers() : replaced;
    }
    if (short_of_members) {
      const RepairPlan added = Add("the policy asks for " + std::to_string(chunk_.replicas) + " replicas, it has " +
                                   std::to_string(chunk_.members.size()));
      if (added.action != RepairAction::kWait) return added;
      // There is no place for one more; the copies that are there can still leave the servers that they should not be on.
      std::string why;
      const MemberFacts* misplaced = Misplaced(&why);
      if (misplaced == nullptr || !Exchange(*misplaced, why)) return added;
      plan_.wish = true;
      plan_.stuck = false;
      return plan_;
    }
    return Improve();
  }

 private:
  uint32_t WantedQuorum() const {
    return chunk_.wanted_quorum != 0 ? chunk_.wanted_quorum : chunk_.write_quorum;
  }
  // W for a configuration of `members`, of which `copies` will be valid: the policy's as soon as that can be
  // reached.
  uint32_t QuorumFor(size_t members, size_t copies) const {
    const auto wanted = std::min<uint32_t>(WantedQuorum(), static_cast<uint32_t>(members));
    if (wanted <= copies) return wanted;
    return std::min<uint32_t>({chunk_.write_quorum, WantedQuorum(), static_cast<uint32_t>(members)});
  }

  // R, of the configuration that is to be changed.
  size_t AnswersNeeded() const {
    const size_t members = chunk_.members.size();
    return members < chunk_.write_quorum ? 1 : members - chunk_.write_quorum + 1;
  }
  bool MayReconfigure() const { return chunk_.seal_is_last || plan_.valid_copies >= AnswersNeeded(); }
  RepairPlan WaitForAnswers() {
    plan_.stuck = true;
    std::string who;
    for (const MemberFacts& member : chunk_.members) {
      if (member.condition == ReplicaCondition::kDown) who += (who.empty() ? "" : ", ") + ToString(member.server);
    }
    return Wait("only " + std::to_string(plan_.valid_copies) + " of the " + std::to_string(AnswersNeeded()) +
                    " replicas that must agree to a change is up; waiting for " + who +
                    " (`cairn loss list` says what to try)",
                now_ns_ + options_.retry_ns);
  }

  void Count() {
    for (const MemberFacts& member : chunk_.members) {
      switch (member.condition) {
        case ReplicaCondition::kCurrent:
          plan_.sources.push_back(member.server);
          ++plan_.valid_copies;
          ++durable_copies_;
          break;
        case ReplicaCondition::kDown:
          if (member.carried && !member.removed) ++durable_copies_;
          down_.push_back(&member);
          break;
        default:
          if (syncable_ == nullptr || SyncOrder(member) < SyncOrder(*syncable_)) syncable_ = &member;
      }
    }
    std::stable_sort(down_.begin(), down_.end(), [this](const auto* a, const auto* b) { return DueTime(*a) < DueTime(*b); });
    if (plan_.valid_copies < chunk_.write_quorum || !MayReconfigure()) CountSpares();
    if (!plan_.sources.empty()) return;  // a disk in trouble is read only when there is no other
    for (const MemberFacts& member : chunk_.members) {
      if (member.condition == ReplicaCondition::kReadOnly) plan_.sources.push_back(member.server);
    }
  }

  // A spare can become a member if its failure domain has no other copy.
  void CountSpares() {
    std::vector<ServerId> candidates = chunk_.spares;
    if (chunk_.seal_is_last) candidates.insert(candidates.end(), chunk_.spares_ahead.begin(), chunk_.spares_ahead.end());
    if (candidates.empty()) return;
    std::set<std::string> domains;
    for (ServerId id : plan_.sources) {
      if (const PlacementServer* server = Server(id)) domains.insert(FailureDomainKey(*server, chunk_.domain));
    }
    plan_.sources.insert(plan_.sources.end(), chunk_.spares.begin(), chunk_.spares.end());
    for (ServerId id : candidates) {
      const PlacementServer* server = Server(id);
      if (server != nullptr && domains.insert(FailureDomainKey(*server, chunk_.domain)).second) spares_.push_back(id);
    }
  }

  // No copy is whole, but those with bad blocks may complete one another. They take turns as the target.
  bool HealBlocks() {
    std::vector<const MemberFacts*> corrupt;
    for (const MemberFacts& member : chunk_.members) {
      if (member.condition == ReplicaCondition::kCorrupt) corrupt.push_back(&member);
    }
    if (corrupt.size() < 2) return false;
    std::stable_sort(corrupt.begin(), corrupt.end(), [this](const auto* a, const auto* b) { return SyncOrder(*a) < SyncOrder(*b); });
    if (std::get<0>(SyncOrder(*corrupt.front())) != 0) return false;  // all of them refuse copies
    plan_.action = RepairAction::kSyncMember;
    plan_.target = corrupt.front()->server;
    for (size_t i = 1; i < corrupt.size(); ++i) plan_.sources.push_back(corrupt[i]->server);
    plan_.reason = "every copy has bad blocks; " + ToString(plan_.target) + " takes good ones from the others";
    return true;
  }

  // One that refuses copies, or just failed to take this one, must not keep the others from theirs. One that leaves anyway is replaced
  // rather than brought up to date.
  std::tuple<int64_t, bool, bool> SyncOrder(const MemberFacts& member) const {
    const PlacementServer* server = Server(member.server);
    return {server == nullptr ? 0 : server->refuses_until_ns, member.failed_last, member.leaving};
  }

  // When a member that is down may be replaced although a quorum of copies is left.
  int64_t DueTime(const MemberFacts& member) const {
    if (member.removed) return 0;
    return std::max(member.down_since_ns + options_.grace_ns, member.away_until_ns);
  }

  const PlacementServer* Server(ServerId id) const {
    for (const PlacementServer& server : servers_) {
      if (server.server == id) return &server;
    }
    return nullptr;
  }

  // A member that the policy would rather have elsewhere: leaving, twice in one failure domain, of a wrong
  // storage class.
  const MemberFacts* Misplaced(std::string* reason) const {
    for (const MemberFacts& member : chunk_.members) {
      if (!member.leaving) continue;
      *reason = ToString(member.server) + (member.removed ? " was removed" : " is being drained");
      return &member;
    }
    std::set<std::string> domains;
    for (const MemberFacts& member : chunk_.members) {
      const PlacementServer* server = Server(member.server);
      if (server == nullptr) continue;
      if (!server->in_class) {
        *reason = ToString(member.server) +
                  (server->outside_volume ? " is not one of the volume's servers" : " has no disk of the policy's storage class");
        return &member;
      }
      if (!domains.insert(FailureDomainKey(*server, chunk_.domain)).second) {
        *reason = "two copies are in one failure domain (" + ToString(member.server) + ")";
        return &member;
      }
    }
    return nullptr;
  }

  bool Wishes() {
    if (chunk_.members.size() > chunk_.replicas) {
      wish_reason_ = "the policy asks for " + std::to_string(chunk_.replicas) + " replicas, it has " +
                     std::to_string(chunk_.members.size());
      return true;
    }
    if (Misplaced(&wish_reason_) != nullptr) return true;
    if (WantedQuorum() == chunk_.write_quorum || WantedQuorum() > chunk_.members.size()) return false;
    wish_reason_ = "the policy asks for a write quorum of " + std::to_string(WantedQuorum()) + ", it has " +
                   std::to_string(chunk_.write_quorum);
    return true;
  }

  RepairPlan Wait(std::string reason, int64_t until_ns) {
    plan_.action = RepairAction::kWait;
    plan_.reason = std::move(reason);
    plan_.not_before_ns = until_ns;
    return plan_;
  }

  // The worst members go: not current, leaving, doubled in a failure domain, then the fullest server.
  RepairPlan DropSurplus() {
    std::vector<const MemberFacts*> stay;
    for (const MemberFacts& member : chunk_.members) stay.push_back(&member);
    while (stay.size() > chunk_.replicas) {
      auto cost = [&](const MemberFacts* member) {
        const PlacementServer* server = Server(member->server);
        int doubled = 0;
        for (const MemberFacts* other : stay) {
          const PlacementServer* one = Server(other->server);
          if (other != member && one != nullptr && server != nullptr &&
              FailureDomainKey(*one, chunk_.domain) == FailureDomainKey(*server, chunk_.domain)) {
            doubled = 1;
          }
        }
        const bool current = member->condition == ReplicaCondition::kCurrent;
        const uint64_t used = server == nullptr ? UINT64_MAX : UINT64_MAX - server->free_bytes;
        return std::make_tuple(current ? 0 : 1, member->leaving ? 1 : 0,
                               server != nullptr && !server->in_class ? 1 : 0, doubled, used,
                               member->server.value());
      };
      stay.erase(std::max_element(stay.begin(), stay.end(),
                                  [&](const auto* a, const auto* b) { return cost(a) < cost(b); }));
    }
    plan_.action = RepairAction::kConfigure;
    plan_.wish = true;
    for (const MemberFacts* member : stay) plan_.members.push_back(member->server);
    plan_.write_quorum = QuorumFor(stay.size(), stay.size());
    plan_.reason = "the policy asks for " + std::to_string(chunk_.replicas) + " replicas, it has " +
                   std::to_string(chunk_.members.size());
    return plan_;
  }

  // All servers share the replicas of a lost disk, which would take its own server ten times as long. Not at the price of a copyset
  // or of the chunk's spread.
  bool ReplaceLostDisk() {
    const PlacementServer* own = Server(syncable_->server);
    if (own == nullptr || chunk_.scatter_width > 0 || plan_.valid_copies + 1 != chunk_.members.size()) return false;
    std::vector<const PlacementServer*> others;
    for (ServerId id : plan_.sources) {
      if (const PlacementServer* server = Server(id)) others.push_back(server);
    }
    const RepairPlan before = plan_;
    if (Exchange(*syncable_, ToString(own->server) + " has lost a disk") && plan_.action == RepairAction::kReplace) {
      const PlacementServer& target = *Server(plan_.target);
      if (target.up && target.reachable && Shared(target, others) <= Shared(*own, others)) return true;
    }
    plan_ = before;
    return false;
  }

  RepairPlan SyncMember() {
    if (syncable_->lost_disk && ReplaceLostDisk()) return plan_;
    if (syncable_->leaving) {
      const std::string reason = ToString(syncable_->server) + " is " + ConditionName(syncable_->condition) +
                                 (syncable_->removed ? " and was removed" : " and is being drained");
      if (Exchange(*syncable_, reason)) return plan_;
    }
    if (const PlacementServer* server = Server(syncable_->server); server != nullptr && server->refuses_until_ns != 0) {
      const std::string reason = ToString(syncable_->server) + " is " + ConditionName(syncable_->condition) +
                                 " and refuses copies (" + server->refusal + ")";
      if (Exchange(*syncable_, reason)) return plan_;
      plan_.stuck = true;
      return Wait(reason, server->refuses_until_ns);
    }
    plan_.action = RepairAction::kSyncMember;
    plan_.target = syncable_->server;
    plan_.reason = ToString(syncable_->server) + " is " + ConditionName(syncable_->condition);
    return plan_;
  }

  // Of those that are due the first one for which there is a place: its failure domain may have one where another's has none.
  RepairPlan ReplaceDown() {
    const auto away = [this](const MemberFacts& member) {
      if (member.removed) return ToString(member.server) + " was removed";
      return ToString(member.server) + " is down since " + Seconds(now_ns_ - member.down_since_ns);
    };
    const MemberFacts& first = *down_.front();
    const bool graceful = plan_.valid_copies >= chunk_.write_quorum;
    if (const int64_t due_ns = DueTime(first); graceful && now_ns_ < due_ns) {
      if (first.loading) return Wait(ToString(first.server) + " is loading its disks", due_ns);
      return Wait(first.away_until_ns > now_ns_
                      ? ToString(first.server) + " is in maintenance for another " + Seconds(due_ns - now_ns_)
                      : away(first) + ", it is replaced after " + Seconds(options_.grace_ns),
                  due_ns);
    }
    for (const MemberFacts* member : down_) {
      if (graceful && now_ns_ < DueTime(*member)) break;
      if (Exchange(*member, away(*member))) return plan_;
    }
    if (!graceful && WantedQuorum() <= plan_.valid_copies && MayReconfigure()) {
      std::vector<ServerId> members;
      for (const MemberFacts& member : chunk_.members) members.push_back(member.server);
      Configure(std::move(members), plan_.valid_copies, away(first) + ", and the policy's write quorum was lowered");
      return plan_;
    }
    return NoPlace(away(first), options_.retry_ns);
  }

  void Configure(std::vector<ServerId> members, size_t copies, const std::string& reason) {
    plan_.action = RepairAction::kConfigure;
    plan_.write_quorum = QuorumFor(members.size(), copies);
    plan_.members = std::move(members);
    plan_.reason = reason;
  }

  // Replaces `out` by a new server, if there is one. Spares take the places of further members that lack the seal.
  bool Exchange(const MemberFacts& out, const std::string& reason) {
    PlacementRequest request;
    request.replicas = static_cast<uint32_t>(chunk_.members.size());
    request.exclude.push_back(out.server);
    size_t copies = plan_.valid_copies + (out.condition == ReplicaCondition::kCurrent ? 0 : 1);
    std::vector<ServerId> spares = spares_;
    const size_t without_copying = std::min<size_t>(plan_.valid_copies + spares.size(), request.replicas);
    const bool spares_suffice = !spares.empty() && MayReconfigure() && without_copying >= QuorumFor(request.replicas, without_copying);
    if (spares_suffice) {
      request.keep.push_back(spares.back());
      spares.pop_back();
    }
    for (const MemberFacts& member : chunk_.members) {
      if (&member == &out) continue;
      if (member.condition == ReplicaCondition::kCurrent || spares.empty()) {
        request.keep.push_back(member.server);
        continue;
      }
      request.exclude.push_back(member.server);
      request.keep.push_back(spares.back());
      spares.pop_back();
      ++copies;
    }
    if (spares_suffice) {
      Configure(std::move(request.keep), copies, reason);
      return true;
    }
    return spares.empty() && PlaceOne(std::move(request), reason, copies);
  }

  RepairPlan Add(const std::string& reason) {
    PlacementRequest request;
    request.replicas = static_cast<uint32_t>(chunk_.members.size()) + 1;
    for (const MemberFacts& member : chunk_.members) request.keep.push_back(member.server);
    if (PlaceOne(std::move(request), reason, plan_.valid_copies + 1)) return plan_;
    return NoPlace(reason, options_.retry_ns);
  }

  bool PlaceOne(PlacementRequest request, const std::string& reason, size_t copies) {
    request.write_quorum = 0;
    request.domain = chunk_.domain;
    request.scatter_width = chunk_.scatter_width;
    auto placed = Place(request, servers_, seed_);
    CAIRN_CHECK(placed.ok(), "a placement that requires nothing cannot fail");
    if (placed->size() < request.replicas) {
      no_place_ = NoPlaceReason(request, servers_);
      return false;
    }
    plan_.members = *placed;
    plan_.target = placed->back();
    plan_.write_quorum = QuorumFor(placed->size(), copies);
    // A procedure that cannot be activated would move the last copies to a stamp that no reader asks for.
    plan_.action = MayReconfigure() && copies >= plan_.write_quorum ? RepairAction::kReplace : RepairAction::kCopySpare;
    plan_.reason = reason;
    return true;
  }

  RepairPlan NoPlace(const std::string& reason, int64_t retry_ns) {
    plan_.stuck = true;
    return Wait(reason + "; " + no_place_, now_ns_ + retry_ns);
  }

  RepairPlan Improve() {
    plan_.wish = true;
    std::string reason;
    if (const MemberFacts* misplaced = Misplaced(&reason)) {
      if (Exchange(*misplaced, reason)) return plan_;
      // W need not wait for a server that may never come.
      if (WantedQuorum() == chunk_.write_quorum) return NoPlace(reason, options_.wish_retry_ns);
    }
    plan_.action = RepairAction::kConfigure;
    for (const MemberFacts& member : chunk_.members) plan_.members.push_back(member.server);
    plan_.write_quorum = WantedQuorum();
    plan_.reason = "the policy asks for a write quorum of " + std::to_string(WantedQuorum()) + ", it has " +
                   std::to_string(chunk_.write_quorum);
    return plan_;
  }

  const ChunkFacts& chunk_;
  const std::vector<PlacementServer>& servers_;
  const RepairOptions& options_;
  const uint64_t seed_;
  const int64_t now_ns_;
  RepairPlan plan_;
  std::string no_place_ = "no other server can take a copy yet";  // why PlaceOne last failed
  uint32_t durable_copies_ = 0;  // valid, counting those on servers that are down
  const MemberFacts* syncable_ = nullptr;
  std::vector<const MemberFacts*> down_;  // the one that is due first first
  std::vector<ServerId> spares_;          // that may become members
  std::string wish_reason_;
};

}  // namespace

RepairPlan PlanRepair(const ChunkFacts& chunk, const std::vector<PlacementServer>& servers,
                      const RepairOptions& options, uint64_t seed, int64_t now_ns) {
  RepairPlan plan = chunk.data_fragments != 0 ? PlanStripeRepair(chunk, servers, options, seed, now_ns)
                                              : Planner(chunk, servers, options, seed, now_ns).Run();
  return PreferSpares(std::move(plan), chunk, servers, options, now_ns);
}

uint32_t RepairQueue::RankOf(const RepairPlan& plan, const ChunkFacts& chunk) {
  const uint32_t below = plan.valid_copies < chunk.write_quorum ? 0 : 1;
  // What lacks nothing comes after everything that does; the first to be dropped is what nothing can be done for.
  const uint32_t group = plan.stuck ? kStuck : plan.action == RepairAction::kWait ? kWaits : plan.wish ? kWishes : 0;
  const uint32_t losses_to_go = plan.valid_copies - std::min(plan.valid_copies, std::max(1U, chunk.data_fragments) - 1);
  return group + std::min<uint32_t>(losses_to_go, 1000) * 2 + below;
}

void RepairQueue::Add(ChunkId chunk, uint32_t rank, int64_t not_before_ns, bool first) {
  auto it = entries_.find(chunk);
  if (it != entries_.end()) {
    rank = std::min(rank, it->second.rank);
    not_before_ns = std::min(not_before_ns, it->second.not_before_ns);
    Remove(chunk);
  }
  if (!Admits(rank)) return on_dropped_(chunk, rank, not_before_ns);
  if (entries_.size() >= capacity_) {
    const ChunkId last = by_rank_.rbegin()->second;
    on_dropped_(last, entries_.at(last).rank, entries_.at(last).not_before_ns);
    Remove(last);
  }
  const int64_t order = first ? --first_order_ : next_order_++;
  entries_[chunk] = {rank, not_before_ns, order, Place{}};
  by_rank_[{rank, order}] = chunk;
  (rank < kWaits ? later_ : waiting_).insert({not_before_ns, chunk});
}

void RepairQueue::Remove(ChunkId chunk) {
  auto it = entries_.find(chunk);
  if (it == entries_.end()) return;
  by_rank_.erase({it->second.rank, it->second.order});
  TakeFromReady(it->second);
  later_.erase({it->second.not_before_ns, chunk});
  waiting_.erase({it->second.not_before_ns, chunk});
  entries_.erase(it);
}

bool RepairQueue::TakeFromReady(const Entry& entry) {
  const auto list = ready_.find(entry.place);
  if (list == ready_.end() || list->second.erase({entry.rank, entry.order}) == 0) return false;
  if (list->second.empty()) ready_.erase(list);
  return true;
}

void RepairQueue::Park(ChunkId chunk, ServerId server, uint32_t weight) {
  const auto it = entries_.find(chunk);
  if (it == entries_.end()) return;
  Entry& entry = it->second;
  const bool ready = TakeFromReady(entry);
  entry.place = server ? Place{server, weight} : Place{};
  if (ready) ready_[entry.place][{entry.rank, entry.order}] = chunk;
}

std::vector<ChunkId> RepairQueue::Due(int64_t now_ns, size_t count, const HasRoom& has_room) {
  while (!later_.empty() && later_.begin()->first <= now_ns) {
    const Entry& entry = entries_.at(later_.begin()->second);
    ready_[entry.place][{entry.rank, entry.order}] = later_.begin()->second;
    later_.erase(later_.begin());
  }
  ByRank due;
  uint32_t last_rank = kWaits;  // nothing less urgent overtakes a chunk that is held back
  for (const auto& [place, chunks] : ready_) {
    const bool parked = static_cast<bool>(place.first);
    if (parked && has_room && !has_room(place.first, place.second)) continue;
    // The first few take the place; were all of them offered, the others of this round would be passed over for nothing.
    size_t left = parked ? kOffers : count;
    auto it = chunks.begin();
    for (; it != chunks.end() && left > 0; ++it, --left) due.insert(*it);
    if (it != chunks.end()) last_rank = std::min(last_rank, it->first.first);
  }
  std::vector<ChunkId> first;
  for (auto it = due.begin(); it != due.end() && first.size() < count && it->first.first <= last_rank; ++it) first.push_back(it->second);
  return first;
}

bool RepairQueue::Waits(ChunkId chunk) const {
  const auto it = entries_.find(chunk);
  return it != entries_.end() && it->second.rank >= kWaits;
}

std::vector<ChunkId> RepairQueue::Waited(int64_t now_ns, size_t count) const {
  std::vector<ChunkId> waited;
  for (auto it = waiting_.begin(); it != waiting_.end() && it->first <= now_ns && waited.size() < count; ++it) waited.push_back(it->second);
  return waited;
}

std::optional<int64_t> RepairQueue::NotBefore(ChunkId chunk) const {
  auto it = entries_.find(chunk);
  if (it == entries_.end()) return std::nullopt;
  return it->second.not_before_ns;
}

ServerId RepairLimits::Full(const std::vector<ServerId>& servers, uint32_t weight) const {
  for (ServerId server : servers) {
    if (!HasRoom(server, weight)) return server;
  }
  return ServerId{};
}

bool RepairLimits::Start(const std::vector<ServerId>& servers, uint32_t weight) {
  if (!HasRoom() || Full(servers, weight)) return false;
  for (ServerId server : servers) by_server_[server] += weight;
  taken_ += weight;
  ++running_;
  return true;
}

void RepairLimits::Finish(const std::vector<ServerId>& servers, uint32_t weight) {
  CAIRN_CHECK(running_ > 0 && taken_ >= weight);
  --running_;
  taken_ -= weight;
  for (ServerId server : servers) {
    auto it = by_server_.find(server);
    CAIRN_CHECK(it != by_server_.end() && it->second >= weight);
    it->second -= weight;
    if (it->second == 0) by_server_.erase(it);
  }
}

}  // namespace cairn::master
