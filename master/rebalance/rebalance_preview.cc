#include "master/rebalance/rebalance_preview.h"

#include <algorithm>
#include <utility>

#include "master/rebalance/move_finder.h"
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

void AddDisks(const std::vector<proto::DiskInfo>& disks, int64_t change, proto::ServerUse* server) {
  std::vector<DiskUse> uses;
  uses.reserve(disks.size());
  for (const proto::DiskInfo& disk : disks)
    uses.push_back(
        {.used_bytes = disk.used_bytes(), .free_bytes = disk.free_bytes(), .accepting = !disk.draining()});
  const std::vector<uint64_t> after = UseAfter(std::move(uses), change);
  for (size_t i = 0; i < disks.size(); ++i) {
    proto::DiskUse* one = server->add_disks();
    one->set_path(disks[i].path());
    one->set_capacity_bytes(CapacityOf(disks[i]));
    one->set_used_bytes(disks[i].used_bytes());
    one->set_used_after(after[i]);
  }
}

void AddServerUses(const BalanceModel& model, const ServerRegistry& servers, const BalanceScope& scope,
                   proto::RebalancePlan* plan) {
  for (const auto& [id, use] : model.use()) {
    proto::ServerUse* server = plan->add_servers();
    server->set_server(id.value());
    server->set_capacity_bytes(use.capacity);
    server->set_used_bytes(use.before);
    server->set_used_after(use.used);
    server->set_moves_out(use.moves_out);
    server->set_moves_in(use.moves_in);
    AddDisks(scope.Disks(*servers.Find(id)), static_cast<int64_t>(use.used - use.before), server);
  }
}

// Returns the most bytes that one server moves between its disks.
uint64_t AddDiskMoves(const ServerRegistry& servers, const BalanceScope& scope, double threshold_percent,
                      proto::RebalancePlan* plan) {
  uint64_t most = 0;
  for (proto::ServerUse& use : *plan->mutable_servers()) {
    const ServerInfo& server = *servers.Find(ServerId(use.server()));
    std::vector<DiskFill> fills = scope.Fills(server);
    for (int i = 0; i < std::ssize(fills); ++i) fills[i].used_bytes = use.disks(i).used_after();
    const std::vector<int64_t> given = BytesToGive(fills, threshold_percent);
    const std::vector<proto::DiskInfo> disks = scope.Disks(server);
    uint64_t bytes = 0;
    for (int i = 0; i < std::ssize(fills); ++i) {
      use.mutable_disks(i)->set_used_after(fills[i].used_bytes - given[i]);
      if (given[i] <= 0 || disks[i].chunks() == 0) continue;
      bytes += given[i];
      plan->set_moves(plan->moves() + given[i] / (disks[i].used_bytes() / disks[i].chunks() + 1) + 1);
    }
    plan->set_bytes(plan->bytes() + bytes);
    most = std::max(most, bytes);
  }
  return most;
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

}  // namespace

proto::RebalancePlan PlanRebalance(const MetaReader& reader, const ServerRegistry& servers,
                                   const BalanceScope& scope, double threshold_percent,
                                   uint64_t bytes_per_second, const CopySpeed& speed, uint64_t exact_moves) {
  proto::RebalancePlan plan;
  plan.set_scope(scope.Text(reader));
  BalanceModel model(scope.Servers(servers), threshold_percent);
  MoveFinder finder(reader, servers);
  std::map<ChunkId, std::vector<ServerId>> moved;  // their members by then
  PlannedCopies copies;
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
    auto found = finder.Examine(chunk, *source, scope, &model);
    if (!found) continue;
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
  AddServerUses(model, servers, scope, &plan);
  const uint64_t within_server = AddDiskMoves(servers, scope, threshold_percent, &plan);
  plan.set_limited_by(model.LimitedBy());
  if (plan.bytes() == 0) return plan;
  const bool paced = bytes_per_second == 0 && ClientsAreServed(servers);
  const double disk_speed = paced ? speed.busy_disk_bytes_per_second : speed.idle_disk_bytes_per_second;
  const double seconds =
      std::max(CopySeconds(copies, plan, speed, disk_speed), static_cast<double>(within_server) / disk_speed);
  plan.set_eta_seconds(
      std::max(static_cast<uint64_t>(seconds), bytes_per_second == 0 ? 0 : plan.bytes() / bytes_per_second) +
      1);
  return plan;
}

}  // namespace cairn::master
