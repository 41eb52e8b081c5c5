#include "master/admin/impact_count.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <map>
#include <numeric>
#include <utility>

#include "master/servers/spare_room.h"
#include "master/state/chunks/cold.h"
#include "master/state/chunks/survival.h"

namespace cairn::master {
namespace {

bool ListsAnyOf(const ReplicaSet& set, const std::set<ServerId>& servers) {
  return std::ranges::any_of(set.members,
                             [&](const auto& member) { return servers.contains(member.server); });
}

// Of one storage class.
PlacementRule StricterRule(PlacementRule one, const PlacementRule& other, const ServerRegistry& servers) {
  if (one.domain == FailureDomain::kServer || other.domain == FailureDomain::kZone ||
      (one.domain == FailureDomain::kHost && other.domain == FailureDomain::kRack))
    one.domain = other.domain;
  std::vector<uint32_t> both;
  for (const auto& [id, server] : servers.all()) {
    if (one.allowed.Has(id) && other.allowed.Has(id)) both.push_back(id.value());
  }
  one.allowed = ServerSet(both);
  return one;
}

// What lies on a disk is taken to need that disk's class. A rule without a class comes first.
void AddBytesByRule(const ServerInfo& server, const std::vector<PlacementRule>& rules,
                    std::vector<double>* bytes) {
  for (const proto::DiskInfo& disk : server.disks) {
    size_t rule = rules.size();
    while (rule > 0 && !HasTag(disk.storage_class(), rules[rule - 1].storage_class)) --rule;
    if (rule > 0) (*bytes)[rule - 1] += static_cast<double>(disk.used_bytes());
  }
}

}  // namespace

ImpactCount::ImpactCount(const MetaReader& reader, const ServerRegistry& servers,
                         const std::set<ServerId>& gone, const KnownDamage& damage)
    : reader_(reader),
      servers_(servers),
      gone_(gone),
      damage_(damage),
      leaving_(gone),
      fit_(servers, gone, TraitsOfPolicies(reader).keeps_trash) {
  for (const ServerId id : gone) impact_.add_servers(id.value());
  for (const auto& [id, server] : servers.all()) {
    if (server.mode == proto::SERVER_DRAINING) leaving_.insert(id);
  }
}

ReplicaSet ImpactCount::WithDamage(ChunkId chunk, ReplicaSet set) const {
  for (ReplicaSet::Member& member : set.members) member.current &= !damage_.Has(member.server, chunk);
  return set;
}

ImpactCount::Harm ImpactCount::AddHarm(const ReplicaSet& set, ChunkCount count) {
  if (!ListsAnyOf(set, gone_)) return {};
  uint32_t members_up = 0;
  Survival kept{std::max(1U, set.data_fragments)};
  Survival at_hand = kept;
  for (const auto& [id, current] : set.members) {
    if (gone_.contains(id)) impact_.set_bytes(impact_.bytes() + count.bytes);
    const ServerInfo* server = servers_.Find(id);
    if (gone_.contains(id) || server == nullptr || server->mode == proto::SERVER_REMOVED) continue;
    members_up += server->dependable();
    kept.intact += current;
    at_hand.intact += current && server->dependable() && !damage_.unsure.contains(id);
  }
  const Harm harm{members_up < std::max(set.write_quorum, kept.needed), !at_hand.readable(),
                  !kept.readable()};
  impact_.set_chunks(impact_.chunks() + count.chunks);
  if (kept.intact < set.replicas)
    impact_.set_chunks_below_policy(impact_.chunks_below_policy() + count.chunks);
  if (harm.unwritable) impact_.set_chunks_unwritable(impact_.chunks_unwritable() + count.chunks);
  if (harm.unreadable) impact_.set_chunks_unreadable(impact_.chunks_unreadable() + count.chunks);
  if (harm.lost) impact_.set_chunks_lost(impact_.chunks_lost() + count.chunks);
  return harm;
}

CopyFit::Need ImpactCount::NeedOf(const ReplicaSet& set, PlacementRule rule) const {
  CopyFit::Need need{.rule = std::move(rule), .under_way = !ListsAnyOf(set, gone_)};
  for (const auto& [id, current] : set.members) {
    const ServerInfo* server = servers_.Find(id);
    if (leaving_.contains(id)) {
      ++need.copies;
    } else if (server != nullptr && server->mode != proto::SERVER_REMOVED) {
      need.keep.push_back(id);
    }
  }
  // A lower N needs no new home.
  need.copies = std::min(need.copies, set.replicas - std::min<uint32_t>(set.replicas, need.keep.size()));
  if (set.data_fragments != 0)
    need.advice = fmt::format("; they are coded as {}+{}, so add a server or set a smaller cold_code first",
                              set.data_fragments, set.replicas - set.data_fragments);
  return need;
}

ImpactCount::Harm ImpactCount::AddChunk(ChunkId chunk, const proto::ChunkRecord& record,
                                        const proto::Policy& policy, uint64_t bytes) {
  ReplicaSet set = WithDamage(chunk, ReplicaSet::Of(record));
  if (!IsCoded(record)) set.replicas = policy.replicas();
  Harm harm = AddHarm(set, {1, bytes});
  const CopyFit::Need need = NeedOf(set, PlacementRule::Of(policy));
  harm.homeless = !fit_.Add(need, {1, bytes}) && !need.under_way;
  return harm;
}

std::vector<PlacementRule> ImpactCount::LikelyRules(const ReplicaSet& set,
                                                    const std::vector<PolicyUse>& policies) {
  std::vector<ServerId> members(set.members.size());
  std::ranges::transform(set.members, members.begin(), &ReplicaSet::Member::server);
  std::set<PlacementRule> met;
  for (const PolicyUse& use : policies) {
    const bool cools = use.policy.cold().after_seconds() != 0;
    if (set.data_fragments == 0 && use.policy.replicas() != set.replicas) continue;
    if (set.data_fragments == 0) met.insert(PlacementRule::Of(use.policy));
    if (cools) met.insert(PlacementRule::Of(OnColdClass(use.policy)));
  }
  std::erase_if(met, [&](const PlacementRule& rule) { return fit_.Compliant(rule, members) != members; });
  if (met.size() != 1 || set.shares_blocks) impact_.set_fit_estimated(true);
  if (met.empty()) return {policies.empty() ? PlacementRule() : PlacementRule::Of(policies.front().policy)};
  std::vector<PlacementRule> rules;
  for (const PlacementRule& rule : met) {
    const auto same = std::ranges::find(rules, rule.storage_class, &PlacementRule::storage_class);
    if (same == rules.end()) {
      rules.push_back(rule);
    } else {
      *same = StricterRule(*same, rule, servers_);
    }
  }
  std::ranges::sort(rules, {}, &PlacementRule::storage_class);
  return rules;
}

void ImpactCount::AddSet(const ReplicaSet& set, ChunkCount count, const std::vector<PolicyUse>& policies) {
  if (count.chunks == 0 || !ListsAnyOf(set, leaving_)) return;
  AddHarm(set, count);
  const std::vector<PlacementRule> rules = LikelyRules(set, policies);
  std::vector<double> weights(rules.size(), 1);
  for (const auto& [id, current] : set.members) {
    if (const ServerInfo* server = servers_.Find(id); server != nullptr && leaving_.contains(id))
      AddBytesByRule(*server, rules, &weights);
  }
  const double all = std::accumulate(weights.begin(), weights.end(), 0.0);
  for (size_t i = 0; i < rules.size(); ++i) {
    const auto part = [&](uint64_t whole) {
      return static_cast<uint64_t>(std::ceil(weights[i] / all * static_cast<double>(whole)));
    };
    fit_.Add(NeedOf(set, rules[i]), {part(count.chunks), part(count.bytes)});
  }
}

void ImpactCount::AddReplicaSets() {
  std::map<ReplicaSet, ChunkCount> sets;
  ForEachReplicaSet(reader_, [&](const ReplicaSet& set, ChunkCount count) {
    if (ListsAnyOf(set, leaving_)) sets[set] = count;
  });
  ChunkSet seen;
  for (const auto& [server, chunks] : damage_.copies) {
    if (gone_.contains(server)) continue;  // nothing there is counted on anyway
    for (ChunkId chunk = chunks.Next({}); chunk; chunk = chunks.Next(chunk)) {
      const auto record = seen.Insert(chunk) ? LoadChunk(reader_, chunk) : std::nullopt;
      if (!record || record->state() == proto::CHUNK_DELETING) continue;
      const auto recorded = sets.find(ReplicaSet::Of(*record));
      if (recorded == sets.end() || recorded->second.chunks == 0) continue;
      const uint64_t bytes = std::min(recorded->second.bytes, StoredBytesPerMember(*record));
      recorded->second = {recorded->second.chunks - 1, recorded->second.bytes - bytes};
      ChunkCount& actual = sets[WithDamage(chunk, recorded->first)];
      actual = {actual.chunks + 1, actual.bytes + bytes};
    }
  }
  const std::vector<PolicyUse> policies = PoliciesBelow(reader_, kRootInode);
  for (const auto& [set, count] : sets) AddSet(set, count, policies);
}

proto::Impact ImpactCount::Finish() {
  const CopyFit::Verdict verdict = fit_.Judge();
  impact_.set_bytes_to_copy(impact_.bytes());
  impact_.set_chunks_homeless(std::min(verdict.homeless_chunks, impact_.chunks()));
  impact_.set_homeless_reason(verdict.homeless_reason);
  impact_.set_missing_bytes(verdict.missing_bytes);
  impact_.set_missing_room(verdict.missing_room);
  return std::move(impact_);
}

}  // namespace cairn::master
