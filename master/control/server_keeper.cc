#include "master/copies/copy_keeper.h"
#include "master/control/server_keeper.h"

#include <algorithm>

#include "common/log.h"
#include "master/health/health_watch.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/log/id_allocator.h"
#include "master/log/metadata_log.h"
#include "master/repair/repair_manager.h"
#include "master/runtime/round_clock.h"
#include "master/servers/disk_roster.h"
#include "master/servers/server_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/cold.h"
#include "master/state/events.h"
#include "master/state/state_machine.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr int64_t kServersPeriodNanos = kNanosPerSecond / 5;
constexpr size_t kForgetPage = 500;
constexpr int64_t kEmptyNanos = 600 * kNanosPerSecond;  // an empty list stays empty but for a copy that was under way

template <typename Reply>
void AddDrain(const proto::DiskRecord& disk, int64_t wall_ns, Reply* reply) {
  if (!disk.draining()) return;
  reply->add_draining_disks(disk.disk_uuid());
  if (!HasLimits(disk.drain_pace())) return;
  proto::DiskDrainOrder* order = reply->add_drain_orders();
  order->set_disk_uuid(disk.disk_uuid());
  order->set_bytes_per_second(disk.drain_pace().bytes_per_second());
  order->set_paused(IsPaused(disk.drain_pace(), wall_ns));
}

}  // namespace

Status ServerKeeper::Apply(ServerId server, proto::LogCommand command) {
  const ApplyResult result = deps_.pipeline.Apply(command);
  if (!result.ok()) return FromProto(result.reply.status());
  for (const ServerEntry& entry : AllServers(deps_.meta)) {
    if (entry.server == server) deps_.servers.TakeRecord(server, entry.record);
  }
  return Status::Ok();
}

Status ServerKeeper::SetLabels(ServerId server, const proto::SetServerLabelsCmd& labels) {
  proto::LogCommand command;
  *command.mutable_set_server_labels() = labels;
  CAIRN_RETURN_IF_ERROR(Apply(server, command));
  deps_.repair.OnServerReported(server);  // what is in one failure domain may be another matter now
  deps_.health.AwaitScan();
  return Status::Ok();
}

Status ServerKeeper::SetDisks(ServerId server, const std::vector<proto::DiskRecord>& disks) {
  proto::LogCommand command;
  command.mutable_set_server_disks()->set_server(server.value());
  command.set_new_epoch(deps_.ids.epochs_below().value());  // only noted, see lost_disks.h
  for (const proto::DiskRecord& disk : disks) *command.mutable_set_server_disks()->add_disks() = disk;
  return Apply(server, command);
}

void ServerKeeper::OnRegistered(ServerId server, const proto::Register& request, proto::RegisterReply* reply) {
  const ServerInfo* info = deps_.servers.Find(server);
  const DiskRecords recorded(info->roster.begin(), info->roster.end());
  RosterChange change = ReconcileDisks(recorded, request.disks(), deps_.time.TimeNow(),
                                       {request.retired_disks().begin(), request.retired_disks().end()});
  if (change.changed) {
    const Status recorded_now = SetDisks(server, {change.disks.begin(), change.disks.end()});
    if (!recorded_now.ok()) CAIRN_LOG(Error, "the disks of {}: {}", ToString(server), recorded_now.message());
  }
  for (const auto& [kind, text] : change.events) {
    deps_.events.Add(kind == "disk.missing" ? Severity::kWarning : Severity::kInfo, kind, ToString(server) + ": " + text,
                     {.server = server});
  }
  for (const std::string& disk : change.missing) reply->add_missing_disks(disk);
  if (!change.missing.empty() && reply->epoch_floor() == 0)
    reply->set_epoch_floor(deps_.ids.NextEpoch().value());
  for (const proto::DiskRecord& disk : change.disks) {
    AddDrain(disk, deps_.time.wall(), reply);
  }
}

void ServerKeeper::OnHeartbeat(const ServerInfo& server, const proto::Heartbeat& heartbeat,
                               proto::HeartbeatReply* reply) {
  std::vector<proto::DiskRecord> disks = server.roster;
  bool settled = false;
  for (proto::DiskRecord& disk : disks) {
    AddDrain(disk, deps_.time.wall(), reply);
    const auto now = std::find_if(server.disks.begin(), server.disks.end(),
                                  [&](const proto::DiskInfo& info) {
                                    return info.disk_uuid() == disk.disk_uuid() || (info.disk_uuid().empty() && info.path() == disk.path());
    });
    const bool failed = now != server.disks.end() && now->failed();
    if (failed != disk.failed() && (failed || heartbeat.missing_disks_taken())) {
      disk.set_failed(failed);
      settled = true;
    }
    if (!heartbeat.missing_disks_taken() || !disk.missing() || disk.absence_settled()) continue;
    disk.set_absence_settled(true);
    settled = true;
  }
  settled |= std::erase_if(disks, [](const proto::DiskRecord& disk) { return disk.moved() && disk.absence_settled(); }) != 0;
  TellDrainedDisks(server);
  if (settled) (void)SetDisks(server.id, disks);
}

void ServerKeeper::TellDrainedDisks(const ServerInfo& server) {
  for (const proto::DiskRecord& record : server.roster) {
    if (!record.draining()) {
      drained_told_.erase(record.disk_uuid());
      continue;
    }
    for (const proto::DiskInfo& disk : server.disks) {
      if (disk.disk_uuid() != record.disk_uuid() || !disk.draining() || disk.failed() || !Drained(server.id, disk)) continue;
      if (!drained_told_.insert(disk.disk_uuid()).second) continue;
      deps_.events.Add(Severity::kInfo, "disk.drained",
                       ToString(server.id) + ": disk " + disk.path() + " (" + disk.disk_uuid() +
                           ") is empty: take it out of the server's configuration, and reload the server",
                       {.server = server.id});
    }
  }
}

Status ServerKeeper::SetMode(ServerId server, proto::ServerMode mode, int64_t until_wall_ns,
                             const std::string& reason, const std::string& by, uint64_t drain_chunks,
                             const proto::DrainPace& pace) {
  proto::LogCommand command;
  auto* set = command.mutable_set_server_mode();
  set->set_server(server.value());
  set->set_mode(mode);
  set->set_reason(reason);
  set->set_operator_(by);
  set->set_drain_chunks(drain_chunks);
  if (HasLimits(pace)) *set->mutable_drain_pace() = pace;
  if (until_wall_ns != 0) {
    set->mutable_maintenance_until()->set_seconds(until_wall_ns / kNanosPerSecond);
    set->mutable_maintenance_until()->set_nanos(static_cast<uint32_t>(until_wall_ns % kNanosPerSecond));
  }
  CAIRN_RETURN_IF_ERROR(Apply(server, command));
  // One that is removed as soon as it is empty was drained all the same.
  if (auto drain = drains_.find(server); drain != drains_.end()) TickDrain(server, drain->second);
  drains_.erase(server);
  lists_.erase(server);
  deps_.repair.OnServerReported(server);  // a scan over its chunks
  return Status::Ok();
}

void ServerKeeper::OnClockJump(int64_t jump_seconds) {
  for (const ServerEntry& entry : AllServers(deps_.meta)) {
    const ServerInfo* server = deps_.servers.Find(entry.server);
    if (server == nullptr || !server->in_maintenance()) continue;
    (void)SetMode(entry.server, server->mode, server->maintenance_until_wall_ns + jump_seconds * kNanosPerSecond,
                  entry.record.mode_reason(), entry.record.mode_operator(), 0);
  }
}

ChunkId ServerKeeper::FirstChunk(ServerId server) {
  ChunkList& list = lists_[server];
  if (deps_.time.now() < list.empty_until_ns) return ChunkId{};
  std::vector<ChunkId> found;
  if (list.first) found = ChunksOfServer(deps_.meta, server, ChunkId(list.first.value() - 1), 1);
  if (found.empty()) found = ChunksOfServer(deps_.meta, server, ChunkId{}, 1);  // a copy that was under way may be of an older chunk
  list.first = found.empty() ? ChunkId{} : found.front();
  if (found.empty()) list.empty_until_ns = deps_.time.now() + kEmptyNanos;
  return list.first;
}

bool ServerKeeper::Drained(ServerId server, const proto::DiskInfo& disk) const {
  return disk.chunks() == 0 && !deps_.copies.AwaitsSuccessor(server, disk.path());
}

bool ServerKeeper::Drained(ServerId server) {
  const bool drained = !deps_.log.tail_may_be_missing() && !FirstChunk(server) && !deps_.copies.AwaitsSuccessor(server);
  if (ServerInfo* info = deps_.servers.Find(server)) info->drain_has_chunks = !drained;
  return drained;
}

void ServerKeeper::Tick() {
  if (deps_.time.now() < next_ns_) return;
  next_ns_ = deps_.time.now() + kServersPeriodNanos;
  std::vector<ServerId> over;
  for (const auto& [id, server] : deps_.servers.all()) {
    if (server.mode == proto::SERVER_DRAINING) {
      auto [it, first] = drains_.try_emplace(id);
      if (first) it->second.since_ns = deps_.time.now();
      TickDrain(id, it->second);
    } else if (server.mode == proto::SERVER_REMOVED) {
      ForgetDeleted(id);
    } else if (server.in_maintenance() && deps_.time.wall() >= server.maintenance_until_wall_ns) {
      over.push_back(id);
    }
  }
  for (ServerId id : over) {
    const bool up = deps_.servers.IsUp(id);
    (void)SetMode(id, proto::SERVER_IN_SERVICE, 0, "", "", 0);
    deps_.events.Add(
        up ? Severity::kInfo : Severity::kWarning, "maintenance.over",
        "the maintenance of " + ToString(id) + " is over" + (up ? "" : " and it is not back: its copies are replaced now"),
        {.server = id});
  }
}

// Before a restart of the master.
bool ServerKeeper::ToldOfDrain(ServerId server) const {
  bool told = false;
  for (const NumberedEvent& event : EventsAfter(deps_.meta, 0, kMaxEvents)) {
    if (event.record.server() == server.value() && event.record.kind().starts_with("drain.")) told = event.record.kind() == "drain.finished";
  }
  return told;
}

void ServerKeeper::TickDrain(ServerId server, Drain& drain) {
  if (drain.done) return;
  if (!Drained(server)) return;
  drain.done = true;
  if (ToldOfDrain(server)) return;
  deps_.events.Add(Severity::kInfo, "drain.finished",
                   ToString(server) + " is empty after " + FormatSeconds(deps_.time.now() - drain.since_ns) +
                       ": it can be stopped and removed (cairn server remove " + ToString(server) + ")",
                   {.server = server});
}

// A deleted chunk waits until each member erased its copy. One that was removed never will.
void ServerKeeper::ForgetDeleted(ServerId server) {
  if (deps_.log.tail_may_be_missing()) return;  // a list that is empty now may not stay so
  std::optional<ChunkCursor>& cursor = lists_[server].forgetting;
  if (!cursor || cursor->done()) {
    const ChunkId first = FirstChunk(server);
    if (!first) return;
    cursor.emplace(server, ChunkId(first.value() - 1));
  }
  for (const ChunkId stored : cursor->NextPage(deps_.meta, kForgetPage)) {
    const ChunkId chunk = WholeChunkOf(stored);
    auto record = ChunkRecordOf(deps_.meta, chunk);
    if (!record || record->state() != proto::CHUNK_DELETING) continue;
    proto::LogCommand command;
    command.mutable_chunk_erased()->set_chunk(chunk.value());
    command.mutable_chunk_erased()->set_server(server.value());
    deps_.pipeline.Apply(command);
  }
}

}  // namespace cairn::master
