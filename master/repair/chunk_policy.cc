#include "master/repair/chunk_policy.h"

#include <algorithm>
#include <set>

#include "master/servers/policy_fit.h"

namespace cairn::master {

Survival SurvivalOf(const ChunkFacts& chunk) {
  Survival survival{std::max(1U, chunk.data_fragments), static_cast<uint32_t>(chunk.spares.size())};
  for (const MemberFacts& member : chunk.members) {
    const auto fragment = std::ranges::find(chunk.fragments, member.server, &ChunkFacts::Fragment::holder);
    if (fragment != chunk.fragments.end() && fragment->spare) continue;  // the same fragment twice
    if (member.condition == ReplicaCondition::kCurrent || member.condition == ReplicaCondition::kReadOnly)
      ++survival.intact;
    if (member.condition == ReplicaCondition::kCorrupt) ++survival.damaged;
  }
  return survival;
}

uint32_t CompliantMembers(const ChunkFacts& chunk, const ServerRegistry& servers) {
  std::set<std::string> domains;
  for (const MemberFacts& member : chunk.members) {
    const ServerInfo* server = servers.Find(member.server);
    if (server == nullptr || server->mode == proto::SERVER_REMOVED || !chunk.allowed.Has(member.server))
      continue;
    if (server->in_class(chunk.storage_class)) domains.insert(DomainKeyOf(*server, chunk.domain));
  }
  return static_cast<uint32_t>(domains.size());
}

PolicyRule ViolatedRule(const ChunkFacts& chunk, const ServerRegistry& servers) {
  if (CompliantMembers(chunk, servers) >= std::min<size_t>(chunk.replicas, chunk.members.size()))
    return chunk.write_quorum >= chunk.wanted_quorum ? PolicyRule::kNone : PolicyRule::kWriteQuorum;
  if (std::ranges::any_of(chunk.members,
                          [&](const MemberFacts& member) { return !chunk.allowed.Has(member.server); }))
    return PolicyRule::kServerSet;
  const bool wrong_class = std::ranges::any_of(chunk.members, [&](const MemberFacts& member) {
    const ServerInfo* server = servers.Find(member.server);
    return server != nullptr && !server->in_class(chunk.storage_class);
  });
  return wrong_class && !chunk.storage_class.empty() ? PolicyRule::kStorageClass : PolicyRule::kFailureDomain;
}

std::string PlacementViolation(const ChunkFacts& chunk, const ServerRegistry& servers) {
  const PolicyRule rule = ViolatedRule(chunk, servers);
  if (rule == PolicyRule::kNone) return {};
  if (rule == PolicyRule::kServerSet) return "it has copies outside its volume's servers";
  if (rule != PolicyRule::kWriteQuorum) {
    const uint32_t compliant = CompliantMembers(chunk, servers);
    return "its copies are in " + std::to_string(compliant) + " of " + std::to_string(chunk.replicas) +
           " failure domains" +
           (chunk.storage_class.empty() ? "" : " with storage class '" + chunk.storage_class + "'");
  }
  return "its write quorum is " + std::to_string(chunk.write_quorum) + ", the policy asks for " +
         std::to_string(chunk.wanted_quorum);
}

std::string PolicyViolation(const ChunkFacts& chunk, const ServerRegistry& servers) {
  uint32_t current = 0;
  std::string others;
  for (const MemberFacts& member : chunk.members) {
    if (member.condition == ReplicaCondition::kCurrent) {
      ++current;
    } else {
      others += ", " + ToString(member.server) + " is " + ConditionName(member.condition);
    }
  }
  if (current >= chunk.replicas) return PlacementViolation(chunk, servers);
  return std::to_string(current) + " of " + std::to_string(chunk.replicas) + " copies are current" + others;
}

}  // namespace cairn::master
