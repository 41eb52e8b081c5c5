#include "master/repair/stripe_planner.h"

#include <fmt/format.h>

#include <algorithm>

#include "master/placement/no_place.h"
#include "master/servers/spread.h"

namespace cairn::master {
namespace {

// One that nobody holds is like that of a removed server.
MemberFacts HolderOf(const ChunkFacts& chunk, size_t position) {
  const auto found = std::ranges::find(chunk.members, chunk.fragments[position].holder, &MemberFacts::server);
  return found != chunk.members.end() ? *found
                                      : MemberFacts{.condition = ReplicaCondition::kDown, .removed = true};
}

struct StripePlanner {
  const ChunkFacts& chunk;
  const std::vector<PlacementServer>& servers;
  const RepairOptions& options;
  const uint64_t seed;
  const int64_t now_ns;
  RepairPlan plan = {.coded = true};

  RepairPlan Run() {
    plan.valid_copies = static_cast<uint32_t>(
        std::ranges::count(chunk.members, ReplicaCondition::kCurrent, &MemberFacts::condition));
    plan.sources = FragmentSources(chunk);
    if (plan.sources.size() < chunk.data_fragments || chunk.recovering) {
      plan.stuck = true;
      Wait(chunk.recovering ? "a restored backup does not know its last conversion" : TooFewFragments(chunk),
           now_ns + options.retry_ns);
      return plan;
    }
    // A holder that has just failed to take its fragment must not keep the others from theirs.
    for (const bool failed : {false, true}) {
      for (plan.position = 0; plan.position < chunk.fragments.size(); ++plan.position) {
        const MemberFacts holder = HolderOf(chunk, plan.position);
        if (holder.condition != ReplicaCondition::kCurrent && holder.failed_last == failed && Restore(holder))
          return plan;
      }
    }
    if (plan.action == RepairAction::kWait) return plan;
    for (plan.position = 0; plan.position < chunk.fragments.size(); ++plan.position) {
      const std::string why = WhyMisplaced(HolderOf(chunk, plan.position));
      plan.wish |= !why.empty();
      if (!why.empty() && PlaceElsewhere(why)) break;
    }
    if (!plan.wish) SpreadOut();
    return plan;
  }

  // Where this position's fragment would be one too many on that server, and need not be.
  Levels CrowdedAt(ServerId id) const {
    std::vector<const PlacementServer*> others;
    for (const MemberFacts& member : chunk.members) {
      const PlacementServer* other = Find(member.server);
      if (other != nullptr && member.server != chunk.fragments[plan.position].holder) others.push_back(other);
    }
    const PlacementServer* server = Find(id);
    return server == nullptr
               ? 0
               : Crowded(*server, others, chunk.replicas - chunk.data_fragments) & chunk.attainable;
  }

  void SpreadOut() {
    for (plan.position = 0; plan.position < chunk.fragments.size(); ++plan.position) {
      const Levels crowded = CrowdedAt(chunk.fragments[plan.position].holder);
      if (crowded == 0) continue;
      plan.wish = true;
      const std::string why = fmt::format("one {} has more fragments than may be lost", LevelName(crowded));
      if (!PlaceElsewhere(why)) continue;
      if (CrowdedAt(plan.target) < crowded) return;
      plan.target = {};
      plan.stuck = true;
      Wait(why + "; the servers elsewhere are down or full", now_ns + options.wish_retry_ns);
    }
  }

  const PlacementServer* Find(ServerId id) const {
    const auto found = std::ranges::find(servers, id, &PlacementServer::server);
    return found == servers.end() ? nullptr : &*found;
  }

  bool SharesDomain(const PlacementServer& server) const {
    return std::ranges::any_of(chunk.members, [&](const MemberFacts& member) {
      const PlacementServer* other = Find(member.server);
      return member.server != chunk.fragments[plan.position].holder && other != nullptr &&
             FailureDomainKey(*other, chunk.domain) == FailureDomainKey(server, chunk.domain);
    });
  }

  std::string WhyMisplaced(const MemberFacts& holder) const {
    const PlacementServer* server = Find(holder.server);
    if (holder.leaving) return ToString(holder.server) + " is being drained";
    if (server == nullptr) return "";
    if (!server->in_class)
      return ToString(holder.server) + " is outside the policy's storage class or servers";
    return SharesDomain(*server) ? "two fragments are in one failure domain (" + ToString(holder.server) + ")"
                                 : "";
  }

  bool Restore(const MemberFacts& holder) {
    const std::string why = holder.server ? ToString(holder.server) + " is " + ConditionName(holder.condition)
                                          : "a fragment has no server";
    const auto takes = [](const PlacementServer* server) {
      return server != nullptr && server->refuses_until_ns == 0;
    };
    if (const auto* spare = Find(chunk.fragments[plan.position].spare); takes(spare) && !SharesDomain(*spare))
      return Choose(RepairAction::kReplace, spare->server, why);
    if (holder.condition != ReplicaCondition::kDown) {
      const bool in_place = takes(Find(holder.server));
      if ((holder.leaving || holder.lost_disk || holder.failed_last || !in_place) && PlaceElsewhere(why))
        return true;
      return in_place && Choose(RepairAction::kSyncMember, holder.server, why);
    }
    const int64_t due_ns = std::max(holder.down_since_ns + options.grace_ns, holder.away_until_ns);
    if (holder.removed || now_ns >= due_ns || plan.valid_copies < chunk.write_quorum)
      return PlaceElsewhere(why);
    Wait(why + "; its fragment is rebuilt unless it returns", due_ns);
    return false;
  }

  bool PlaceElsewhere(const std::string& why) {
    PlacementRequest request{
        .write_quorum = 0, .domain = chunk.domain, .most_per_domain = chunk.replicas - chunk.data_fragments};
    for (const MemberFacts& member : chunk.members)
      (member.server == chunk.fragments[plan.position].holder ? request.exclude : request.keep)
          .push_back(member.server);
    request.replicas = static_cast<uint32_t>(request.keep.size()) + 1;
    const auto placed = Place(request, servers, seed);
    if (placed.ok() && placed->size() == request.replicas)
      return Choose(RepairAction::kReplace, placed->back(), why);
    plan.stuck = true;
    Wait(why + "; " + NoPlaceReason(request, servers),
         now_ns + (plan.wish ? options.wish_retry_ns : options.retry_ns));
    return false;
  }

  bool Choose(RepairAction action, ServerId target, const std::string& why) {
    plan.action = action;
    plan.target = target;
    plan.reason = why;
    plan.stuck = false;
    return true;
  }

  void Wait(std::string why, int64_t until_ns) {
    if (std::exchange(plan.action, RepairAction::kWait) == RepairAction::kWait &&
        plan.not_before_ns <= until_ns)
      return;
    plan.reason = std::move(why);
    plan.not_before_ns = until_ns;
  }
};

}  // namespace

std::vector<ServerId> FragmentSources(const ChunkFacts& chunk) {
  std::vector<ServerId> sources;
  for (size_t position = 0; position < chunk.fragments.size(); ++position) {
    const MemberFacts holder = HolderOf(chunk, position);
    if (holder.condition == ReplicaCondition::kCurrent || holder.condition == ReplicaCondition::kCorrupt ||
        holder.condition == ReplicaCondition::kReadOnly) {
      sources.push_back(holder.server);
    } else if (chunk.fragments[position].spare) {
      sources.push_back(chunk.fragments[position].spare);
    }
  }
  return sources;
}

std::string TooFewFragments(const ChunkFacts& chunk) {
  return fmt::format("{} of its {} fragments can be reached, and {} are needed",
                     FragmentSources(chunk).size(), chunk.replicas, chunk.data_fragments);
}

RepairPlan PlanStripeRepair(const ChunkFacts& chunk, const std::vector<PlacementServer>& servers,
                            const RepairOptions& options, uint64_t seed, int64_t now_ns) {
  return StripePlanner{chunk, servers, options, seed, now_ns}.Run();
}

}  // namespace cairn::master
