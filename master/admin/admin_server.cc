// What administrators ask of servers: modes, and what is left of a drain.
#include "master/admin/admin_server.h"

#include <algorithm>
#include <map>

#include "master/control/server_keeper.h"
#include "master/control/server_membership.h"
#include "master/log/event_log.h"
#include "master/repair/repair_manager.h"
#include "master/runtime/round_clock.h"
#include "master/servers/server_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/cold.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr uint64_t kMaxMaintenanceSeconds = 30ull * 86400;
constexpr size_t kMaxGroups = 20;
constexpr uint32_t kMaxExplained = 100;  // each costs the core 50 microseconds, and an open page of the console asks again and again

std::string Because(const std::string& reason) { return reason.empty() ? "" : ": " + reason; }

}  // namespace

Status ServerAdmin::CheckServerChange(const proto::ChangeServerRequest& request) {
  const ServerInfo* server = deps_.servers.Find(ServerId(request.server()));
  const std::string name = ToString(ServerId(request.server()));
  if (server == nullptr) return Status(StatusCode::kNotFound, "there is no server " + name);
  if (server->mode == proto::SERVER_REMOVED && request.action() != proto::SERVER_UNDRAIN) {
    return Status(StatusCode::kFailedPrecondition,
                  name + " was removed already" + Because(server->mode_reason));
  }
  if (request.force() && request.reason().empty() && !request.preview()) {
    return Status(StatusCode::kInvalidArgument, "--force needs --reason: it is kept in the event log");
  }
  switch (request.action()) {
    case proto::SERVER_DRAIN:
      return CheckWindow(request.pace().window());
    case proto::SERVER_UNDRAIN:
    case proto::SERVER_REMOVE:
      return Status::Ok();
    case proto::SERVER_MAINTENANCE:
      if (request.seconds() == 0 || request.seconds() > kMaxMaintenanceSeconds) {
        return Status(StatusCode::kInvalidArgument, "a maintenance lasts from a second to 30 days");
      }
      return Status::Ok();
    default:
      return Status(StatusCode::kInvalidArgument, "unknown action on a server");
  }
}

Status ServerAdmin::ApplyServerChange(const proto::ChangeServerRequest& request, const proto::Impact& impact,
                                      std::string* outcome) {
  CAIRN_RETURN_IF_ERROR(CheckServerChange(request));  // it may have changed since the preview
  const ServerId id(request.server());
  const std::string name = ToString(id);
  ServerKeeper& keeper = deps_.server_keeper;
  std::string kind;
  switch (request.action()) {
    case proto::SERVER_DRAIN: {
      const ServerInfo& server = *deps_.servers.Find(id);
      proto::DrainPace pace = server.drain_pace;
      pace.MergeFrom(request.pace());
      const bool goes_on = server.mode == proto::SERVER_DRAINING;
      CAIRN_RETURN_IF_ERROR(
          keeper.SetMode(id, proto::SERVER_DRAINING, 0, request.reason(), request.operator_(),
                         std::max(impact.chunks(), goes_on ? server.drain_chunks : 0), pace));
      kind = "drain.started";
      *outcome = name + " is being drained: " + std::to_string(impact.chunks()) + " chunks move elsewhere" +
                 LimitsText(pace);
      break;
    }
    case proto::SERVER_UNDRAIN:
      CAIRN_RETURN_IF_ERROR(
          keeper.SetMode(id, proto::SERVER_IN_SERVICE, 0, request.reason(), request.operator_(), 0));
      kind = "server.in-service";
      *outcome = name + " is in service again";
      break;
    case proto::SERVER_MAINTENANCE: {
      const int64_t until = deps_.time.wall() + static_cast<int64_t>(request.seconds()) * kNanosPerSecond;
      const ServerInfo* server = deps_.servers.Find(id);
      if (server->mode == proto::SERVER_DRAINING) {
        return Status(StatusCode::kFailedPrecondition, name + " is being drained; stop that first (undrain)");
      }
      CAIRN_RETURN_IF_ERROR(
          keeper.SetMode(id, proto::SERVER_IN_SERVICE, until, request.reason(), request.operator_(), 0));
      kind = "maintenance.started";
      *outcome =
          name + " is in maintenance for " + std::to_string(request.seconds()) +
          " s: it gets no new chunks, and its copies are not replaced while a write quorum is elsewhere";
      break;
    }
    case proto::SERVER_REMOVE: {
      CAIRN_RETURN_IF_ERROR(
          keeper.SetMode(id, proto::SERVER_REMOVED, 0, request.reason(), request.operator_(), 0));
      kind = "server.removed";
      *outcome = name + " is removed" +
                 (impact.chunks() > 0 ? "; the " + std::to_string(impact.chunks()) +
                                            " copies it had are replaced from the others now"
                                      : std::string());
      if (impact.chunks_lost() > 0) {
        *outcome += ", except " + std::to_string(impact.chunks_lost()) + " that have no other copy (cairn loss list). Keep its disks: `cairn server undrain " +
                    name + "` takes it back";
      }
      ServerInfo* server = deps_.servers.Find(id);
      if (server->up) deps_.membership.Down(*server, "it was removed by an administrator");
      break;
    }
    default:
      break;
  }
  deps_.events.Add(request.force() ? Severity::kWarning : Severity::kInfo, kind,
                   *outcome + (request.force() ? " (forced)" : "") + Because(request.reason()),
                   {.server = id, .by = request.operator_()});
  return Status::Ok();
}

uint64_t ServerAdmin::CopySpeed() {
  const RepairManager::Counters counters = deps_.repair.counters();
  constexpr uint64_t kLeastSampleBytes = 16 << 20;  // a few small copies measure latency, not speed
  return counters.repaired_bytes < kLeastSampleBytes ? 0 : counters.bytes_per_second;
}

void ServerAdmin::ExplainServerChunks(const proto::ServerChunksRequest& request, proto::ServerChunksResponse* response) {
  const ServerId id(request.server());
  const ServerInfo* server = deps_.servers.Find(id);
  if (server == nullptr) {
    *response->mutable_status() =
        ToProto(Status(StatusCode::kNotFound, "there is no server " + ToString(id)));
    return;
  }
  const uint32_t limit =
      request.max_chunks() == 0 ? kMaxExplained : std::min(request.max_chunks(), kMaxExplained);
  const std::vector<ChunkId> page = ChunksOfServer(deps_.meta, id, ChunkId{}, limit);
  response->set_complete(page.size() < limit);
  std::map<std::string, proto::WaitingGroup> groups;
  for (const ChunkId stored : page) {
    const ChunkId chunk = WholeChunkOf(stored);
    auto record = ChunkRecordOf(deps_.meta, chunk);
    if (!record) continue;
    std::string reason = "deleted; its copy is erased when the server can be reached";
    std::string next;
    if (record->state() != proto::CHUNK_DELETING) {
      const RepairPlan plan = deps_.repair.PlanOf(chunk, *record);
      reason = deps_.repair.Busy(chunk)                ? "is being copied or switched over now"
               : plan.action == RepairAction::kNothing ? "stays: nothing asks for a move"
                                                       : plan.reason;
      next = deps_.repair.NextAttempt(chunk);
    }
    if (groups.size() >= kMaxGroups && !groups.contains(reason)) reason = "other reasons";
    proto::WaitingGroup& group = groups[reason];
    if (group.chunks() == 0) {
      group.set_reason(reason);
      group.set_example_chunk(chunk.value());
      group.set_next_attempt(next);
    }
    group.set_chunks(group.chunks() + 1);
  }
  for (auto& [reason, group] : groups) *response->add_groups() = std::move(group);
}

void ServerAdmin::FinishServerChunks(ServerId id, proto::ServerChunksResponse* response) {
  const ServerInfo* server = deps_.servers.Find(id);
  if (server == nullptr || server->mode != proto::SERVER_DRAINING) return;
  if (server->drain_chunks > response->chunks())
    response->set_moved(server->drain_chunks - response->chunks());
  const int64_t elapsed_ns = deps_.time.wall() - server->mode_since_wall_ns;
  if (response->moved() > 0 && elapsed_ns > 0) {
    const double per_second = static_cast<double>(response->moved()) * 1e9 / static_cast<double>(elapsed_ns);
    response->set_eta_seconds(1 +
                              static_cast<uint64_t>(static_cast<double>(response->chunks()) / per_second));
  }
}

}  // namespace cairn::master
