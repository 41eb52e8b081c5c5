#include "master/health/health_watch.h"

#include <algorithm>
#include <cstdlib>

#include "master/log/event_log.h"
#include "master/repair/repair_manager.h"
#include "master/repair/replica_audit.h"
#include "master/runtime/round_clock.h"
#include "master/servers/server_registry.h"
#include "master/state/chunks/chunk_cursor.h"
#include "master/state/chunks/cold.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/store/meta_store.h"

namespace cairn::master {

void HealthWatch::Start(bool log_is_whole) {
  AwaitScan();
  mark_.Start(log_is_whole);
}

void HealthWatch::Tick() {
  silent_writers_.Tick();
  if (!scanned_ns_ && deps_.repair.settled() && !deps_.repair.scanning()) scanned_ns_ = deps_.time.now();
  if (scanned_ns_ && HeardOfClassesSince(*scanned_ns_)) awaiting_scan_ = false;
  uint64_t misplaced = 0;
  uint64_t draining_bytes = 0;
  for (const auto& [id, server] : deps_.servers.all()) {
    if (!server.up) continue;
    if (!server.reported && !server.downs_ns.empty()) AwaitScan();  // it may be back with fewer replicas
    WatchAddress(server);
    WatchDisks(server);
    misplaced += server.disk_moves.misplaced();
    for (const proto::DiskInfo& disk : server.disks) {
      if (disk.draining() && !disk.failed() && disk.chunks() > 0) draining_bytes += disk.used_bytes();
    }
  }
  if (LoadCounters(deps_.meta).policies() > PolicyCensus::kPage) census_.Step(deps_.meta);
  mark_.Tick(!awaiting_scan_);
  const RepairCounters repair = deps_.repair.counters();
  repairs_.Update(deps_.time.now(), repair.below_policy - repair.stuck);
  moves_.Update(deps_.time.now(), repair.misplaced);
  disk_drains_.Update(deps_.time.now(), draining_bytes);
  disk_classes_.Update(deps_.time.now(), misplaced);
  scans_.Update(deps_.time.now(), deps_.repair.ChunksToScan());
  comparisons_.Update(deps_.time.now(), deps_.audit.ReplicasToCompare());
}

void HealthWatch::AwaitScan() {
  awaiting_scan_ = CountersOf(deps_.meta).chunks > 0;
  scanned_ns_.reset();
  mark_.Doubt();
}

bool HealthWatch::HeardOfClassesSince(int64_t when_ns) const {
  return std::ranges::none_of(deps_.servers.all(), [&](const auto& each) {
    return each.second.up && each.second.mixed && each.second.heard_ns < when_ns + kNanosPerSecond / 10;
  });
}

void HealthWatch::AddMisplacedReplicas(proto::StatusResponse* status) const {
  // Chunks turn cold all the time, and their moves are no fault.
  const bool routine = deps_.meta.Get(Family::kMeta, kColdUsedKey).has_value();
  for (const auto& [id, server] : deps_.servers.all()) {
    if (server.up && server.mixed && awaiting_scan_) status->set_scanning(true);
    const uint64_t count = server.up ? server.disk_moves.misplaced() : 0;
    if (count == 0) continue;
    status->set_chunks_misplaced(status->chunks_misplaced() + count);
    const std::string text =
        ToString(id) + " has " + std::to_string(count) + " replicas on disks of another storage class";
    if (!server.disk_moves.stranded().empty()) {
      status->add_reasons(text +
                          ", and no room on the right ones: add a disk, free space or change the policy");
    } else {
      *(routine ? status->add_warnings() : status->add_reasons()) = text + "; it is moving them";
    }
  }
}

void HealthWatch::AddWaitingDrains(proto::StatusResponse* status) const {
  constexpr size_t kAsked = 8;
  const RepairCounters repair = deps_.repair.counters();
  if (repair.running != 0 || repair.misplaced == 0) return;
  for (const auto& [id, server] : deps_.servers.all()) {
    if (server.mode != proto::SERVER_DRAINING || server.chunks() == 0) continue;
    for (const ChunkId stored : ChunkCursor(id).NextPage(deps_.meta, kAsked)) {
      const auto record = ChunkRecordOf(deps_.meta, WholeChunkOf(stored));
      if (!record || record->state() != proto::CHUNK_SEALED) continue;
      const RepairPlan plan = deps_.repair.PlanOf(WholeChunkOf(stored), *record);
      if (plan.action != RepairAction::kWait) continue;
      status->add_warnings("the drain of " + ToString(id) + " waits: " + plan.reason);
      break;
    }
  }
}

void HealthWatch::FillStatus(proto::StatusResponse* status) const {
  if (awaiting_scan_ && mark_.holds()) {
    status->add_notes(
        "the previous leader knew of no fault on these servers; their chunks are being checked again");
  } else if (awaiting_scan_) {
    status->add_reasons("chunks are still being checked against their policies");
  }
  const auto drains = [](const auto& each) {
    return each.second.mode == proto::SERVER_DRAINING && each.second.chunks() > 0;
  };
  repairs_.AddTo("repair", status);
  moves_.AddTo(std::ranges::any_of(deps_.servers.all(), drains) ? "drain" : "policy", status);
  disk_drains_.AddTo("disk-drain", status, "bytes");
  disk_classes_.AddTo("disk-class", status, "replicas");
  AddMisplacedReplicas(status);
  AddWaitingDrains(status);
  scans_.AddTo("scan", status);
  comparisons_.AddTo("compare", status, "replicas");
}

void HealthWatch::WatchAddress(const ServerInfo& server) {
  if (!server.unreachable.empty() && unreachable_.insert(server.id).second) {
    deps_.events.Add(Severity::kError, "server.unreachable", UnreachableText(server), {.server = server.id});
  } else if (server.reached && unreachable_.erase(server.id) > 0) {
    deps_.events.Add(Severity::kInfo, "server.reachable",
                     ToString(server.id) + " answers at " + server.address, {.server = server.id});
  }
}

void HealthWatch::WatchDisks(const ServerInfo& server) {
  for (const proto::DiskInfo& disk : server.disks) {
    if (IsHung(disk)) {
      if (!hung_disks_.emplace(server.id, disk.path()).second) continue;
      deps_.events.Add(Severity::kError, "disk.hung",
                       ToString(server.id) + ": disk " + disk.path() + " is hung: " + HungText(disk),
                       {.server = server.id});
    } else if (hung_disks_.erase({server.id, disk.path()}) > 0 && !disk.failed()) {
      deps_.events.Add(Severity::kInfo, "disk.responding",
                       ToString(server.id) + ": disk " + disk.path() + " responds again",
                       {.server = server.id});
    }
  }
}

void HealthWatch::OnClockJump(int64_t jump_seconds) {
  clock_warning_ = "the master's clock jumped " + std::to_string(std::abs(jump_seconds)) + " s " +
                   (jump_seconds > 0 ? "forward" : "back") +
                   "; the trash and maintenances keep their remaining time. Check its time service";
  clock_warning_until_ns_ = deps_.time.now() + 3600 * kNanosPerSecond;
  deps_.events.Add(Severity::kWarning, "clock.jumped", clock_warning_);
}

std::string HealthWatch::ClockWarning() const {
  return deps_.time.now() < clock_warning_until_ns_ ? clock_warning_ : std::string();
}

std::vector<PolicyUse> HealthWatch::Policies() {
  census_.Step(deps_.meta);
  std::vector<PolicyUse> uses = census_.uses();
  // A pass over many policies takes a while, and the root's must always be current.
  if (uses.empty()) uses.push_back({.directory = kRootInode, .directories = 1});
  if (const auto root = EffectivePolicy(deps_.meta, kRootInode); root.ok()) uses.front().policy = *root;
  return uses;
}

}  // namespace cairn::master
