#include "master/repair/chunk_assessor.h"

#include <algorithm>
#include <set>
#include <utility>

#include "master/chunks/chunk_evidence.h"
#include "master/chunks/forgotten_writes.h"
#include "master/chunks/reconfigurations.h"
#include "master/repair/move_governor.h"
#include "master/repair/replica_audit.h"
#include "master/repair/stripes.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/servers/server_registry.h"
#include "master/servers/spare_room.h"
#include "master/state/chunks/chunk_families.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/cold.h"
#include "master/state/chunks/replica_sets.h"
#include "master/state/lost_disks.h"
#include "master/state/records.h"

namespace cairn::master {
namespace {

constexpr int64_t kWishRetryNanos = 10 * kNanosPerSecond;
constexpr int64_t kWaitPerChunkNanos =
    kNanosPerMilli;  // no more than a thousand are looked at again in a second

// The copy replaces no lost one: a good one moves, or the policy has been raised.
bool IsMove(const RepairPlan& plan, const ChunkFacts& facts) {
  return plan.target && (plan.wish || (facts.was_whole && plan.valid_copies == facts.members.size()));
}

}  // namespace

// Of several drains, the one that is held back least goes first. The other members stay for now.
void ChunkAssessor::ChooseDrain(ChunkFacts* facts) const {
  const auto delay = [this](const MemberFacts& member) {
    if (!member.leaving) return 3;
    const proto::DrainPace& pace = deps_.servers.Find(member.server)->drain_pace;
    return IsPaused(pace, deps_.time.wall()) ? 2 : HasLimits(pace) ? 1 : 0;
  };
  const auto first = std::ranges::min_element(facts->members, {}, delay);
  if (first == facts->members.end() || !first->leaving) return;
  if (delay(*first) != 0) facts->paced_by = first->server;
  for (MemberFacts& member : facts->members)
    member.leaving = member.leaving && (&member == &*first || delay(member) == 0);
}

MemberFacts ChunkAssessor::FactsOfMember(ChunkId chunk, const proto::ChunkRecord& record, ServerId id) const {
  const RepairAttempts::Failure* tried = attempts_.Find(chunk);
  MemberFacts member;
  member.server = id;
  const ServerInfo* server = deps_.servers.Find(member.server);
  const ReplicaDifference* difference = deps_.audit.Find(chunk, member.server);
  member.carried = std::ranges::contains(record.carriers(), id.value());
  member.failed_last = tried != nullptr && tried->target == member.server;
  if (server != nullptr) {
    member.removed = server->mode == proto::SERVER_REMOVED;
    member.leaving = member.removed || server->mode == proto::SERVER_DRAINING;
    if (server->in_maintenance())
      member.away_until_ns = deps_.time.now() + server->maintenance_until_wall_ns - deps_.time.wall();
    member.arriving = server->arriving_until_ns > deps_.time.now();
    member.loading = server->loading.until_ns > std::max(member.away_until_ns, deps_.time.now());
    if (member.loading) member.away_until_ns = server->loading.until_ns;
  }
  if (server == nullptr || !server->up) {
    member.condition = ReplicaCondition::kDown;
    member.down_since_ns = server == nullptr ? 0 : server->down_since_ns;
  } else if (difference != nullptr) {
    member.condition = difference->condition;
    // After a failed attempt elsewhere, its own server gets a turn.
    const bool lost =
        member.condition == ReplicaCondition::kMissing || member.condition == ReplicaCondition::kReadOnly;
    member.lost_disk =
        lost && (tried == nullptr || member.failed_last) &&
        (server->lost_disk() || DiskLeftSince(deps_.meta, member.server, Epoch(record.sealed().epoch())));
  } else if (!server->reported) {
    // Just back: what it has is known when its report is complete, which is not waited for without end.
    member.condition = ReplicaCondition::kDown;
    member.down_since_ns = server->registered_ns;
  } else if (record.state() != proto::CHUNK_OPEN && !member.carried) {
    member.condition = ReplicaCondition::kStale;
  }
  return member;
}

ChunkFacts ChunkAssessor::FactsOf(ChunkId chunk, const proto::ChunkRecord& record) const {
  ChunkFacts facts;
  facts.chunk = chunk;
  facts.family = record.lineage().family();
  facts.bytes = StoredBytesPerMember(record);
  facts.open = record.state() == proto::CHUNK_OPEN;
  facts.recovering = deps_.reconfigurations.AtWork(chunk) || record.state() == proto::CHUNK_DAMAGED;
  facts.replicas = record.replicas();
  facts.write_quorum = record.write_quorum();
  auto policy = PolicyOfChunk(deps_.meta, record);
  if (policy.ok()) {
    facts.replicas = policy->replicas();
    facts.wanted_quorum = policy->write_quorum();
    facts.scatter_width = policy->scatter_width();
    facts.storage_class = policy->storage_class();
    facts.allowed = ServersOf(*policy);
    auto domain = ParseFailureDomain(policy->failure_domain());
    if (domain.ok()) facts.domain = *domain;
  }
  for (const uint32_t member : record.members())
    facts.members.push_back(FactsOfMember(chunk, record, ServerId(member)));
  ChooseDrain(&facts);
  facts.was_whole = facts.members.size() >= record.replicas();
  facts.seal_is_last = deps_.forgotten.SealIsLast(chunk, record);
  for (const auto& [server, stamp] : deps_.evidence.Spares(chunk)) {
    const Stamp sealed = FromProto(record.sealed());
    if (!HasSealedBytes(stamp, sealed) || IsMember(record, server) || !deps_.servers.IsUp(server)) continue;
    (stamp == sealed ? facts.spares : facts.spares_ahead).push_back(server);
  }
  if (record.aged() && policy.ok() && !policy->cold().storage_class().empty()) {
    if (const auto warm = WarmPolicyOfChunk(deps_.meta, record); warm.ok())
      facts.warm_class = warm->storage_class();
  }
  if (IsCoded(record)) deps_.stripes.AddFacts(record, &facts);
  return facts;
}

RepairPlan ChunkAssessor::PlanAmong(const ChunkFacts& facts, const std::vector<PlacementServer>& servers,
                                    uint64_t seed) const {
  const RepairOptions options{.grace_ns = deps_.options.repair_grace_ms * kNanosPerMilli,
                              .retry_ns = WaitNanos(RepairAttempts::kRetryNanos),
                              .wish_retry_ns = WaitNanos(kWishRetryNanos)};
  return PlanRepair(facts, servers, options, seed, deps_.time.now());
}

std::vector<PlacementServer> ChunkAssessor::Targets(const ChunkFacts& facts) const {
  auto servers = deps_.servers.ForPlacement(facts.storage_class, facts.allowed);
  for (PlacementServer& server : servers) {
    if (const TargetBackoff::Pause* pause = attempts_.targets().Waiting(server.server, deps_.time.now())) {
      server.refuses_until_ns = pause->until_ns;
      server.refusal = pause->why;
    } else if (peers_.Hung(server.server)) {
      server.refuses_until_ns = deps_.time.now() + WaitNanos(RepairAttempts::kRetryNanos);
      server.refusal = "its disk does not respond";
    }
  }
  return servers;
}

bool ChunkAssessor::HasRoomForMove(ServerId target, const ChunkFacts& facts) const {
  return deps_.room.MayMove(target, facts.storage_class, facts.bytes);
}

RepairPlan ChunkAssessor::PlanWithinRoom(const ChunkFacts& facts,
                                         std::vector<PlacementServer>* servers) const {
  RepairPlan plan = PlanAmong(facts, *servers, facts.chunk.value());
  if (!IsMove(plan, facts)) return plan;
  const bool gives_way = facts.storage_class.empty() && deps_.room.class_pressure().high();
  if (facts.family == 0 && !gives_way && HasRoomForMove(plan.target, facts)) return plan;
  for (PlacementServer& server : *servers) server.full = server.full || !HasRoomForMove(server.server, facts);
  if (gives_way) deps_.room.class_pressure().SpareNeededRoom(servers);
  plan = PlanAmong(facts, *servers, facts.chunk.value());
  if (plan.action == RepairAction::kWait) {
    plan.reason += "; it waits for room, because what is left is kept for writes";
    if (deps_.room.keeps_trash()) plan.reason += " and the trash";
    plan.not_before_ns = deps_.time.now() + WaitNanos(RepairAttempts::kRetryNanos);
  }
  return plan;
}

// Beside its relatives the copy takes only the room of what differs.
RepairPlan ChunkAssessor::PlanBesideFamily(const ChunkFacts& facts,
                                           std::vector<PlacementServer> servers) const {
  std::set<ServerId> homes;
  for (const ChunkId relative : ChunksOfFamily(deps_.meta, facts.family)) {
    if (const auto record = ChunkRecordOf(deps_.meta, relative))
      homes.insert(record->members().begin(), record->members().end());
  }
  if (const auto last = family_targets_.find(facts.family); last != family_targets_.end())
    homes.insert(last->second);
  for (PlacementServer& server : servers)
    server.accepting = server.accepting && server.reachable && homes.contains(server.server);
  return PlanAmong(facts, servers, facts.family);
}

RepairPlan ChunkAssessor::PlanOf(const ChunkFacts& facts) const {
  // Most chunks are healthy, or wait for a member to return. Neither depends on the other servers.
  std::vector<ServerId> members;
  for (const MemberFacts& member : facts.members) {
    if (member.condition == ReplicaCondition::kCurrent || member.condition == ReplicaCondition::kDown)
      members.push_back(member.server);
  }
  if (members.size() == facts.members.size() && facts.spares.empty() && facts.spares_ahead.empty()) {
    ChunkFacts alone = facts;
    alone.scatter_width = 0;  // or the copysets would be built anew
    RepairPlan plan =
        PlanAmong(alone, deps_.servers.ForPlacement(members, facts.storage_class, facts.allowed), 0);
    if ((plan.action == RepairAction::kNothing || plan.action == RepairAction::kWait) && !plan.stuck &&
        !plan.wish)
      return plan;
  }
  std::vector<PlacementServer> servers = Targets(facts);
  RepairPlan plan = PlanWithinRoom(facts, &servers);
  if (plan.stuck && facts.warm_class && !plan.wish) {
    ChunkFacts warm = facts;
    warm.storage_class = *std::exchange(warm.warm_class, std::nullopt);
    const RepairPlan instead = PlanOf(warm);
    // Not a move back from the cold class, which the next plan would undo.
    if (instead.target && !instead.wish) return instead;
  }
  if (plan.stuck && !plan.wish && !facts.storage_class.empty() && ClassIsFull(servers)) {
    // A lost copy spills onto another class, as a write does.
    ChunkFacts anywhere = facts;
    anywhere.storage_class.clear();
    anywhere.warm_class.reset();
    const RepairPlan instead = PlanOf(anywhere);
    if (instead.target && !IsMove(instead, facts)) return instead;
  }
  if (facts.family == 0 || (plan.action != RepairAction::kReplace && plan.action != RepairAction::kCopySpare))
    return plan;
  RepairPlan together = PlanBesideFamily(facts, std::move(servers));
  return together.action == plan.action ? together : plan;
}

int64_t ChunkAssessor::WaitNanos(int64_t least_ns) const {
  return std::max(least_ns, static_cast<int64_t>(queue_.waiting()) * kWaitPerChunkNanos);
}

void ChunkAssessor::OnCopyStarted(const proto::ChunkRecord& record, ServerId target) {
  if (family_targets_.size() >= deps_.options.repair_queue_capacity) family_targets_.clear();
  if (record.lineage().family() != 0) family_targets_[record.lineage().family()] = target;
}

}  // namespace cairn::master
