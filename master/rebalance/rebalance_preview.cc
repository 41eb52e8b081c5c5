#include "master/rebalance/rebalance_preview.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "master/rebalance/goal_survey.h"
#include "master/repair/copy_slots.h"
#include "master/servers/commander.h"

namespace cairn::master {
namespace {

constexpr int kMaxExampleMoves = 10;

struct PlannedCopies {
  uint64_t small_chunks = 0;
  std::map<ServerId, uint64_t> large_bytes;  // by target
};

// By Fibonacci hashing, because the sizes of chunks may follow a pattern in their ids.
bool InPlanSample(ChunkId chunk, uint64_t one_in) {
  return chunk.value() * 0x9e3779b97f4a7c15 <= UINT64_MAX / one_in;
}

// The slowest of what goes on side by side: small chunks, each target's disks, and the cluster's slots.
double CopySeconds(const PlannedCopies& copies, const proto::RebalancePlan& plan, const CopySpeed& speed,
                   double disk_bytes_per_second) {
  double seconds = static_cast<double>(copies.small_chunks) / speed.small_chunks_per_second;
  double all_disk_seconds = 0;
  for (const proto::ServerUse& server : plan.servers()) {
    const auto bytes = copies.large_bytes.find(ServerId(server.server()));
    if (bytes == copies.large_bytes.end()) continue;
    const double disk_seconds = static_cast<double>(bytes->second) / disk_bytes_per_second;
    all_disk_seconds += disk_seconds;
    seconds =
        std::max(seconds, disk_seconds / std::min<uint32_t>(server.disks_size(), speed.disks_per_server));
  }
  return std::max(seconds, all_disk_seconds / speed.disks_per_cluster);
}

using DiskChanges = std::map<std::string, uint64_t>;  // of one server, by path; losses wrap around

void ShareAmongDisks(const std::vector<proto::DiskInfo>& disks, int64_t change, DiskChanges& changes) {
  std::vector<DiskUse> uses;
  uses.reserve(disks.size());
  for (const proto::DiskInfo& disk : disks) {
    const uint64_t used = disk.used_bytes() + changes[disk.path()];
    const uint64_t size = std::max(used, disk.used_bytes() + disk.free_bytes());
    uses.push_back({.used_bytes = used, .free_bytes = size - used, .accepting = !disk.draining()});
  }
  const std::vector<uint64_t> after = UseAfter(std::move(uses), change);
  for (size_t i = 0; i < disks.size(); ++i) changes[disks[i].path()] = after[i] - disks[i].used_bytes();
}

void AddDisks(const std::vector<proto::DiskInfo>& disks, const DiskChanges& changes,
              proto::ServerUse* server) {
  for (const proto::DiskInfo& disk : disks) {
    proto::DiskUse* one = server->add_disks();
    one->set_path(disk.path());
    one->set_capacity_bytes(CapacityOf(disk));
    one->set_used_bytes(disk.used_bytes());
    one->set_used_after(disk.used_bytes() + changes.at(disk.path()));
  }
}

// Surveys each part of the scope, lets `move` change its model, and lists the servers as they end.
void PlanParts(const MetaReader& reader, const ServerRegistry& servers, const BalanceScope& scope,
               double threshold_percent, proto::RebalancePlan* plan,
               const std::function<void(const BalanceScope&, BalanceModel&)>& move) {
  plan->set_scope(scope.Text(reader));
  const MoveFinder finder(reader, servers);
  std::map<ServerId, BalanceModel::Use> changes;  // `used` and the gain are differences
  std::map<ServerId, DiskChanges> of_disks;
  for (const BalanceScope& part : scope.Parts(reader, servers)) {
    const bool last = part.storage_class() == scope.storage_class();
    std::vector<BalanceServer> reports = part.Servers(servers);
    for (BalanceServer& server : reports) server.used_bytes += last ? changes[server.place.server].used : 0;
    BalanceModel model(reports, threshold_percent);
    for (GoalSurvey survey(reader, finder, part, &model); survey.Step();) {
    }
    move(part, model);
    for (const auto& [id, use] : model.use()) {
      BalanceModel::Use& change = changes[id];
      change.used += use.used - use.before;
      change.goal.gain_bytes +=
          use.goal_ratio * static_cast<double>(use.capacity) - static_cast<double>(use.used);
      change.moves_out += use.moves_out;
      change.moves_in += use.moves_in;
      ShareAmongDisks(part.Disks(*servers.Find(id)), static_cast<int64_t>(use.used - use.before),
                      of_disks[id]);
      if (!last) continue;
      proto::ServerUse* server = plan->add_servers();
      server->set_server(id.value());
      server->set_capacity_bytes(use.capacity);
      server->set_used_bytes(use.used - change.used);
      server->set_used_after(use.used);
      server->set_target_bytes(
          static_cast<uint64_t>(std::max(0.0, static_cast<double>(use.used) + change.goal.gain_bytes)));
      server->set_moves_out(change.moves_out);
      server->set_moves_in(change.moves_in);
      AddDisks(scope.Disks(*servers.Find(id)), of_disks[id], server);
    }
  }
}

// A disk's batch has 256 replicas or so, and one sync.
double SecondsToGive(const proto::DiskInfo& disk, uint64_t chunks) {
  constexpr double kMicrosPerReplica = 100;
  constexpr double kReplicasPerSync = 256;
  return static_cast<double>(chunks) *
         (kMicrosPerReplica + static_cast<double>(disk.probe_us()) / kReplicasPerSync) / 1e6;
}

// Returns the seconds that the busiest disk needs: all of them work at once.
double AddDiskMoves(const ServerRegistry& servers, const BalanceScope& scope, double threshold_percent,
                    double disk_bytes_per_second, proto::RebalancePlan* plan) {
  constexpr double kHeartbeatsSeconds = 1;  // until the order has arrived and its end is reported
  double longest = 0;
  for (proto::ServerUse& use : *plan->mutable_servers()) {
    const ServerInfo& server = *servers.Find(ServerId(use.server()));
    std::vector<DiskFill> fills = scope.Fills(server);
    for (int i = 0; i < std::ssize(fills); ++i) fills[i].used_bytes = use.disks(i).used_after();
    if (std::ranges::count(BytesToGive(fills, threshold_percent), 0) == std::ssize(fills)) continue;
    const std::vector<int64_t> given = BytesToGive(fills, threshold_percent * kDiskThresholdShare);
    const std::vector<proto::DiskInfo> disks = scope.Disks(server);
    for (int i = 0; i < std::ssize(fills); ++i) {
      use.mutable_disks(i)->set_used_after(fills[i].used_bytes - given[i]);
      double seconds = kHeartbeatsSeconds + static_cast<double>(std::abs(given[i])) / disk_bytes_per_second;
      if (given[i] > 0 && disks[i].chunks() != 0) {
        const uint64_t chunks = given[i] / (disks[i].used_bytes() / disks[i].chunks() + 1) + 1;
        plan->set_moves(plan->moves() + chunks);
        plan->set_bytes(plan->bytes() + given[i]);
        seconds += SecondsToGive(disks[i], chunks);
      }
      longest = std::max(longest, seconds);
    }
  }
  return longest;
}

void AddPlannedMove(const MoveFinder::Candidate& found, ServerId source, ServerId target, uint64_t times,
                    proto::RebalancePlan* plan) {
  const auto copies = static_cast<uint32_t>(found.record.carriers_size());
  plan->set_fewest_copies(plan->moves() == 0 ? copies : std::min(plan->fewest_copies(), copies));
  plan->set_moves(plan->moves() + found.group.chunks.size() * times);
  plan->set_bytes(plan->bytes() + found.group.bytes * times);
  if (plan->examples_size() >= kMaxExampleMoves) return;
  proto::PlannedMove* move = plan->add_examples();
  move->set_chunk(found.chunk.chunk.value());
  move->set_from(source.value());
  move->set_to(target.value());
  move->set_bytes(found.group.bytes);
}

void PlanMoves(MoveFinder finder, const BalanceScope& scope, uint64_t exact_moves, BalanceModel& model,
               proto::RebalancePlan& plan, PlannedCopies& copies) {
  std::map<ChunkId, std::vector<ServerId>> moved;  // their members by then
  uint64_t examined_moves = 0;
  uint64_t one_in = 1;
  while (const auto source = model.Source()) {
    ChunkId chunk = finder.Peek(*source);
    for (; chunk && !InPlanSample(chunk, one_in); chunk = finder.Peek(*source)) finder.Pop(*source);
    if (!chunk) {
      model.Exhausted(*source);
      continue;
    }
    finder.Pop(*source);
    auto found = finder.Examine(chunk, scope);
    if (!found) continue;
    if (found->obstacle != MoveObstacle::kNone) {
      model.Stays(*source, found->obstacle);
      continue;
    }
    if (const auto known = moved.find(chunk); known != moved.end()) found->chunk.members = known->second;
    const auto target = model.Target(*source, found->chunk);
    if (!target) continue;
    model.Move(*source, *target, found->group.bytes, one_in);
    AddPlannedMove(*found, *source, *target, one_in, &plan);
    if (found->record.length() <= kSmallChunkBytes) {
      copies.small_chunks += found->group.chunks.size() * one_in;
    } else {
      copies.large_bytes[*target] +=
          (found->group.bytes + found->group.chunks.size() * CopySpeed::kOverheadBytes) * one_in;
    }
    std::ranges::replace(found->chunk.members, *source, *target);
    moved[chunk] = std::move(found->chunk.members);
    if (++examined_moves % exact_moves == 0) one_in *= 2;
  }
}

}  // namespace

proto::RebalancePlan PlanTargets(const MetaReader& reader, const ServerRegistry& servers,
                                 const BalanceScope& scope) {
  proto::RebalancePlan plan;
  PlanParts(reader, servers, scope, 0, &plan, [](const BalanceScope&, BalanceModel&) {});
  return plan;
}

proto::RebalancePlan PlanRebalance(const MetaReader& reader, const ServerRegistry& servers,
                                   const BalanceScope& scope, double threshold_percent,
                                   uint64_t bytes_per_second, const CopySpeed& speed, uint64_t exact_moves) {
  proto::RebalancePlan plan;
  PlannedCopies copies;
  PlanParts(reader, servers, scope, threshold_percent, &plan,
            [&](const BalanceScope& part, BalanceModel& model) {
              PlanMoves(MoveFinder(reader, servers), part, exact_moves, model, plan, copies);
              if (plan.limited_by().empty()) plan.set_limited_by(model.LimitedBy());
            });
  const bool paced = bytes_per_second == 0 && ClientsAreServed(servers);
  const double disk_speed = paced ? speed.busy_disk_bytes_per_second : speed.idle_disk_bytes_per_second;
  const double between_disks = AddDiskMoves(servers, scope, threshold_percent, disk_speed, &plan);
  if (plan.bytes() == 0) return plan;
  const double seconds = std::max(CopySeconds(copies, plan, speed, disk_speed), between_disks);
  plan.set_eta_seconds(
      std::max(static_cast<uint64_t>(seconds), bytes_per_second == 0 ? 0 : plan.bytes() / bytes_per_second) +
      1);
  return plan;
}

}  // namespace cairn::master
