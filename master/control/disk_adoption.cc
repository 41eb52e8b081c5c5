#include "master/control/disk_adoption.h"

#include <algorithm>

#include "common/log.h"
#include "master/chunks/chunk_evidence.h"
#include "master/control/server_keeper.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/log/id_allocator.h"
#include "master/repair/repair_manager.h"
#include "master/repair/replica_audit.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/state/chunks/cold.h"
#include "master/state/lost_disks.h"

namespace cairn::master {
namespace {

constexpr size_t kMostWaitingSpares = 4096;  // of one server
// A chunk whose repair does not get on must not stop the comparison.
constexpr int64_t kSparePatienceNanos = 10 * kNanosPerSecond;
constexpr int64_t kHeartbeatsPerHold = 3;

}  // namespace

void DiskAdoption::OnRegistered(const ServerInfo& server) {
  for (const proto::DiskInfo& disk : server.disks) {
    if (disk.former_server() != 0) TakeFromOthers(server.id, disk);
  }
  waiting_.erase(server.id);
  if (std::ranges::any_of(server.roster, &proto::DiskRecord::former_server)) waiting_[server.id];
  HoldCopies(server);
}

// The disk stays in their rosters until they have taken an epoch floor for its absence.
void DiskAdoption::TakeFromOthers(ServerId server, const proto::DiskInfo& disk) {
  for (const auto& [id, other] : deps_.servers.all()) {
    std::vector<proto::DiskRecord> roster = other.roster;
    const auto record = std::ranges::find(roster, disk.disk_uuid(), &proto::DiskRecord::disk_uuid);
    if (id == server || record == roster.end() || record->moved()) continue;
    record->set_missing(true);
    record->set_moved(true);
    record->clear_draining();
    (void)deps_.keeper.SetDisks(id, roster);  // fails only for a server that is not on record
    deps_.pipeline.Write([&, from = id](MetaTxn* txn) { NoteLostDisk(txn, from, deps_.ids.epochs_below()); });
    std::erase_if(deps_.servers.Find(id)->disks,
                  [&](const proto::DiskInfo& had) { return had.disk_uuid() == disk.disk_uuid(); });
  }
  deps_.events.Add(Severity::kInfo, "disk.adopted",
                   fmt::format("{} has adopted disk {} ({}) of cs{}, with {} replicas", ToString(server),
                               disk.path(), disk.disk_uuid(), disk.former_server(), disk.chunks()),
                   {.server = server});
}

void DiskAdoption::HoldCopies(const ServerInfo& server) const {
  for (const proto::DiskRecord& disk : server.roster) {
    if (ServerInfo* former = deps_.servers.Find(ServerId(disk.former_server())))
      former->arriving_until_ns =
          deps_.time.now() + kHeartbeatsPerHold * deps_.options.heartbeat_ms * kNanosPerMilli;
  }
}

void DiskAdoption::OnHeartbeat(const ServerInfo& server) {
  if (!waiting_.contains(server.id)) return;
  const bool waits = CountWaiting(server.id) != 0;
  // Not for a comparison that fails, as with a hung disk.
  if (waits || deps_.audit.comparing()) HoldCopies(server);
  if (waits || !deps_.audit.Audited(server.id)) return;
  waiting_.erase(server.id);
  std::vector<proto::DiskRecord> roster = server.roster;
  for (proto::DiskRecord& disk : roster) disk.clear_former_server();
  (void)deps_.keeper.SetDisks(server.id, roster);
}

void DiskAdoption::OnCopyOutside(ServerId server, const replication::ReplicaInfo& info,
                                 const proto::ChunkRecord& record) {
  deps_.repair.OnCopyOutside(server, info, record);
  if (!waiting_.contains(server) || record.state() != proto::CHUNK_SEALED ||
      info.accepted != FromProto(record.sealed()) || deps_.audit.InWork(WholeChunkOf(info.chunk)))
    return;
  const RepairPlan plan = deps_.repair.PlanOf(WholeChunkOf(info.chunk), record);
  if (plan.action == RepairAction::kConfigure || plan.target == server) {
    if (!deps_.audit.Audited(server)) waiting_.at(server).push_back({info.chunk, deps_.time.now()});
  } else if (plan.valid_copies > MembersToRead(record) && !plan.target) {
    deps_.evidence.Forget(info.chunk);  // of no use, and millions of such would crowd out those that are
  }
}

size_t DiskAdoption::CountWaiting(ServerId server) {
  std::deque<Spare>& spares = waiting_.at(server);
  for (; !spares.empty() && deps_.repair.settled(); spares.pop_front()) {
    const Spare& oldest = spares.front();
    if (deps_.time.now() - oldest.found_ns >= kSparePatienceNanos) continue;
    const auto record = ChunkRecordOf(deps_.pipeline.reader(), WholeChunkOf(oldest.stored));
    if (record && !IsRecordedCopy(*record, server, oldest.stored)) break;
    // Repair would remember it until the chunk lacks nothing else.
    if (record && record->state() == proto::CHUNK_SEALED && deps_.evidence.Spares(oldest.stored).size() <= 1)
      deps_.evidence.Forget(oldest.stored);
  }
  return spares.size();
}

bool DiskAdoption::Congested(ServerId server) {
  if (!waiting_.contains(server)) return false;
  return CountWaiting(server) >
         std::min(kMostWaitingSpares, deps_.options.repair_queue_capacity / 4 / waiting_.size());
}

}  // namespace cairn::master
