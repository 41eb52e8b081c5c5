#include "master/repair/spare_planner.h"

#include <algorithm>

namespace cairn::master {
namespace {

bool CopyIsAbsent(const MemberFacts& member) {
  return member.condition == ReplicaCondition::kMissing || member.condition == ReplicaCondition::kDown;
}

bool CopyIsGivenUp(const MemberFacts& member, const RepairOptions& options, int64_t now_ns) {
  if (member.condition != ReplicaCondition::kDown) return CopyIsAbsent(member);
  return member.removed || member.arriving ||
         now_ns >= std::max(member.down_since_ns + options.grace_ns, member.away_until_ns);
}

// A full server will do, since it has the bytes.
bool SpareFits(ServerId spare, ServerId out, const ChunkFacts& chunk,
               const std::vector<PlacementServer>& servers) {
  const auto server = std::ranges::find(servers, spare, &PlacementServer::server);
  if (server == servers.end() || !server->accepting || !server->reachable || server->refuses_until_ns != 0)
    return false;
  return std::ranges::none_of(chunk.members, [&](const MemberFacts& member) {
    const auto other = std::ranges::find(servers, member.server, &PlacementServer::server);
    return member.server != out && other != servers.end() &&
           FailureDomainKey(*other, chunk.domain) == FailureDomainKey(*server, chunk.domain);
  });
}

bool TakeSpareReplica(const MemberFacts& out, const ChunkFacts& chunk,
                      const std::vector<PlacementServer>& servers, RepairPlan* plan) {
  const bool decidable = chunk.seal_is_last || plan->valid_copies + chunk.write_quorum > chunk.members.size();
  if (!decidable || plan->valid_copies + 1 < chunk.write_quorum) return false;
  const auto spare = std::ranges::find_if(
      chunk.spares, [&](ServerId each) { return SpareFits(each, out.server, chunk, servers); });
  if (spare == chunk.spares.end()) return false;
  plan->action = RepairAction::kConfigure;
  plan->target = {};
  plan->write_quorum = chunk.write_quorum;
  plan->members.clear();
  for (const MemberFacts& member : chunk.members)
    plan->members.push_back(&member == &out ? *spare : member.server);
  return true;
}

// The stripe planner takes spares too, but only once k fragments can be reached. Adopted disks bring too many
// to remember until then.
bool TakeSpareFragment(const MemberFacts& out, const ChunkFacts& chunk,
                       const std::vector<PlacementServer>& servers, RepairPlan* plan) {
  const auto fragment = std::ranges::find(chunk.fragments, out.server, &ChunkFacts::Fragment::holder);
  if (!out.arriving || fragment == chunk.fragments.end() ||
      !SpareFits(fragment->spare, out.server, chunk, servers))
    return false;
  plan->action = RepairAction::kReplace;
  plan->target = fragment->spare;
  plan->position = static_cast<uint32_t>(fragment - chunk.fragments.begin());
  return true;
}

// Only a chunk that can be written, and survives another loss.
bool MayAwaitSpare(const RepairPlan& plan, const ChunkFacts& chunk) {
  if (plan.valid_copies < chunk.write_quorum || plan.valid_copies <= std::max(1U, chunk.data_fragments))
    return false;
  const auto arriving = std::ranges::count_if(
      chunk.members, [](const MemberFacts& member) { return member.arriving && CopyIsAbsent(member); });
  return arriving != 0 && plan.valid_copies + static_cast<size_t>(arriving) == chunk.members.size();
}

}  // namespace

RepairPlan PreferSpares(RepairPlan plan, const ChunkFacts& chunk, const std::vector<PlacementServer>& servers,
                        const RepairOptions& options, int64_t now_ns) {
  if (chunk.open || chunk.recovering || plan.wish || plan.action == RepairAction::kNothing ||
      plan.action == RepairAction::kConfigure)
    return plan;
  const auto take = plan.coded ? TakeSpareFragment : TakeSpareReplica;
  for (const MemberFacts& member : chunk.members) {
    if (!CopyIsGivenUp(member, options, now_ns) || !take(member, chunk, servers, &plan)) continue;
    plan.stuck = false;
    plan.reason = ToString(member.server) + " is " + ConditionName(member.condition) +
                  ", and another server has its copy";
    return plan;
  }
  if (!plan.target || !MayAwaitSpare(plan, chunk)) return plan;
  plan.action = RepairAction::kWait;
  plan.target = {};
  plan.reason = "its missing copy may be on an adopted disk, which is being compared";
  plan.not_before_ns = now_ns + options.retry_ns;
  return plan;
}

}  // namespace cairn::master
