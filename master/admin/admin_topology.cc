// What administrators ask of the topology: names and places of servers, disks that are drained or gone; and the log levels.
#include "master/admin/admin_topology.h"

#include <algorithm>
#include <cctype>

#include "common/disk_rules.h"
#include "common/log.h"
#include "common/move_room.h"
#include "master/control/server_keeper.h"
#include "master/log/event_log.h"
#include "master/repair/move_governor.h"
#include "master/runtime/round_clock.h"
#include "master/servers/server_registry.h"
#include "master/servers/server_sender.h"
#include "master/servers/spare_room.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxLabel = 64;

// Names and places appear in lists with commas ("cs3,rack:B") and in tables.
Status CheckLabel(const std::string& what, const std::string& text) {
  const bool good = text.size() <= kMaxLabel && std::all_of(text.begin(), text.end(), [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '.' || c == '_' || c == '-';
  });
  if (good) return Status::Ok();
  return {StatusCode::kInvalidArgument,
          "a " + what + " has at most " + std::to_string(kMaxLabel) + " letters, digits, '.', '_' and '-'"};
}

Status CheckServerName(const ServerRegistry& servers, ServerId server, const std::string& name) {
  if (name.empty()) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(CheckLabel("name", name));
  const std::string digits = name.starts_with("cs") ? name.substr(2) : name;
  if (digits.find_first_not_of("0123456789") == std::string::npos)
    return {StatusCode::kInvalidArgument, "'" + name + "' would be taken for a server's number"};
  const ServerInfo* other = servers.FindByName(name);
  if (other != nullptr && other->id != server)
    return {StatusCode::kAlreadyExists, ToString(other->id) + " has the name " + name};
  return Status::Ok();
}

bool IsLogLevel(const std::string& level) {
  return level == "debug" || level == "info" || level == "warning" || level == "error";
}

std::string PlaceText(const ServerInfo& server) {
  return "zone '" + server.zone + "', rack '" + server.rack + "'";
}

struct FoundDisk {
  const ServerInfo* server = nullptr;
  std::vector<proto::DiskRecord> roster;
  size_t at = 0;
  const proto::DiskInfo* info = nullptr;  // as its server reports it; nullptr: it does not
};

// After a metadata restore, an adopted disk is also on record as missing from its former server.
FoundDisk FindDisk(const ServerRegistry& servers, const std::string& uuid, bool prefer_missing) {
  FoundDisk found;
  for (const auto& [id, server] : servers.all()) {
    if (server.mode == proto::SERVER_REMOVED) continue;
    for (size_t i = 0; i < server.roster.size(); ++i) {
      if (server.roster[i].disk_uuid() != uuid || server.roster[i].moved()) continue;
      found = {.server = &server, .roster = server.roster, .at = i, .info = nullptr};
      for (const proto::DiskInfo& disk : server.disks) {
        if (disk.disk_uuid() == uuid) found.info = &disk;
      }
      if (server.roster[i].missing() == prefer_missing) return found;
    }
  }
  return found;
}

uint64_t BytesToDrain(const proto::DiskInfo& disk) { return RoomOfCopies(disk.used_bytes(), disk.chunks()); }

struct DrainRoom {
  size_t targets = 0;
  uint64_t bytes = 0;
  bool any_takes_chunks = false;  // of all disks that stay
};

// By the rules of the server's own moves (disk_rules.h), once its other drains have ended.
DrainRoom RoomToDrain(const FoundDisk& disk, bool keeps_trash) {
  ServerInfo after = *disk.server;
  std::vector<DiskRoom> staying;
  std::vector<DiskRoom> targets;
  DrainRoom room;
  for (proto::DiskInfo& each : after.disks) {
    // By the roster: heartbeats tell of a drain only later.
    each.set_draining(each.disk_uuid() == disk.info->disk_uuid() || std::ranges::any_of(disk.roster, [&](const proto::DiskRecord& record) {
                        return record.draining() && record.disk_uuid() == each.disk_uuid();
                      }));
    if (each.failed() || each.draining()) continue;
    room.any_takes_chunks |= TakesNewChunks(each);
    staying.push_back({each.file_system_id(), each.free_bytes(), each.reserve_bytes(), each.total_bytes()});
    if (!IsHung(each) && each.storage_class() == disk.info->storage_class()) targets.push_back(staying.back());
  }
  // A move within one file system frees what it takes.
  const auto stays_put = [&](const proto::DiskInfo& each) {
    return !each.file_system_id().empty() && std::ranges::count(targets, each.file_system_id(), &DiskRoom::file_system) > 0;
  };
  uint64_t on_targets = RoomForDiskMoves(targets);
  uint64_t beside_trash = RoomBesideTrash(staying, keeps_trash ? TrashMarginBytes(after) : 0);
  for (const proto::DiskInfo& each : after.disks) {
    if (each.failed() || !each.draining() || each.disk_uuid() == disk.info->disk_uuid() || stays_put(each)) continue;
    beside_trash -= std::min(beside_trash, BytesToDrain(each));
    if (each.storage_class() == disk.info->storage_class()) on_targets -= std::min(on_targets, BytesToDrain(each));
  }
  room.targets = targets.size();
  // A replica is not split, so some of each further disk stays unused.
  const uint64_t usual_bytes = disk.info->used_bytes() / std::max<uint64_t>(1, disk.info->chunks());
  if (targets.size() > 1) on_targets -= std::min(on_targets, (targets.size() - 1) * usual_bytes);
  room.bytes = std::min(on_targets, beside_trash);
  const uint64_t needed = BytesToDrain(*disk.info);
  if (stays_put(*disk.info) && room.bytes > usual_bytes) room.bytes = std::max(room.bytes, needed);
  room.bytes -= std::min(room.bytes, needed - disk.info->used_bytes());
  return room;
}

Status CheckPace(const ServerInfo& server, const proto::DrainPace& pace) {
  if (!HasLimits(pace) || server.features.Has(Feature::kDrainPace)) return CheckWindow(pace.window());
  return {StatusCode::kVersionMismatch,
          ToString(server.id) +
              " is too old to limit a disk's drain; upgrade it, or leave out --rate and --window"};
}

// Why a disk cannot be drained at all; what could be forced goes to *response.
Status CheckDrain(const FoundDisk& disk, bool keeps_trash, proto::ChangeDiskResponse* response) {
  const std::string name = ToString(disk.server->id);
  if (!disk.server->up || disk.info == nullptr)
    return {StatusCode::kFailedPrecondition, name + (disk.server->up ? " no longer has the disk" : " is down") +
                                                 ": only a disk that can be read is drained"};
  if (disk.info->read_only()) {
    return {StatusCode::kFailedPrecondition,
            "the disk is read-only, so repair is copying its replicas to other disks already, as far as there are any; `cairn status` shows what is left"};
  }
  if (disk.info->failed()) {
    return {StatusCode::kFailedPrecondition,
            "the disk has failed (" + disk.info->problem() + "): what it held is copied from other servers by itself"};
  }
  const DrainRoom room = RoomToDrain(disk, keeps_trash);
  const std::string tags = disk.info->storage_class().empty() ? "" : " with the tags '" + disk.info->storage_class() + "'";
  response->set_room_bytes(room.bytes);
  response->set_bytes(disk.info->used_bytes());
  if (room.targets == 0) {
    const Status alone{StatusCode::kFailedPrecondition,
            name + " has no other working disk" + tags +
                " that its chunks could move to; add one, or drain the server instead (cairn server drain " + name + ")"};
    const uint64_t own = disk.info->draining() ? 0 : FreeAboveReserve(*disk.info);
    if (!disk.server->mixed || disk.server->free_bytes("") <= own) return alone;
    response->set_room_bytes(disk.server->free_bytes("") - own);
    response->add_refusals(alone.message() + ". With --force they move to other servers, or to disks of another class");
    return Status::Ok();
  }
  if (response->bytes() > response->room_bytes()) {
    response->add_refusals(fmt::format("{} MiB are missing on {}: {} bytes are on it, and the other {} {}{} {} {} bytes of room beside what "
                                       "writes{} need; add a disk, or drain the server",
                                       ((response->bytes() - room.bytes) >> 20) + 1, name, response->bytes(), room.targets,
                                       room.targets == 1 ? "disk" : "disks", tags, room.targets == 1 ? "has" : "have", room.bytes,
                                       keeps_trash ? " and the trash" : ""));
  } else if (!room.any_takes_chunks && TakesNewChunks(*disk.info)) {
    response->add_refusals("all other disks of " + name + " are full, so it would take no more writes; add a disk");
  }
  return Status::Ok();
}

}  // namespace

proto::SetServerResponse TopologyAdmin::SetServer(const proto::SetServerRequest& request) {
  proto::SetServerResponse response;
  const auto fail = [&](const Status& status) {
    *response.mutable_status() = ToProto(status);
    return response;
  };
  const ServerId id(request.server());
  const ServerInfo* server = deps_.servers.Find(id);
  if (server == nullptr || server->mode == proto::SERVER_REMOVED)
    return fail(Status(StatusCode::kNotFound, "there is no server " + ToString(id)));
  proto::SetServerLabelsCmd labels;
  labels.set_server(id.value());
  labels.set_name(request.has_name() ? request.name() : server->name);
  std::optional<std::string> zone = server->zone_set;
  std::optional<std::string> rack = server->rack_set;
  if (request.has_zone()) zone = request.zone().empty() ? std::nullopt : std::optional(request.zone());
  if (request.has_rack()) rack = request.rack().empty() ? std::nullopt : std::optional(request.rack());
  Status checked = CheckServerName(deps_.servers, id, labels.name());
  if (checked.ok() && zone) checked = CheckLabel("zone", *zone);
  if (checked.ok() && rack) checked = CheckLabel("rack", *rack);
  if (!checked.ok()) return fail(checked);
  if (zone) labels.set_zone(*zone);
  if (rack) labels.set_rack(*rack);
  const std::string before = PlaceText(*server);
  const std::string name_before = server->name;
  if (const Status set = deps_.server_keeper.SetLabels(id, labels); !set.ok()) return fail(set);
  server = deps_.servers.Find(id);
  std::string outcome = ToString(id);
  if (server->name != name_before)
    outcome += server->name.empty() ? " has no name any more" : " is called " + server->name;
  if (PlaceText(*server) != before) {
    outcome += std::string(server->name != name_before ? ", and" : "") + " is in " + PlaceText(*server) + " (before: " + before +
               "); chunks that have two copies in one failure domain now are moved by themselves";
  }
  if (outcome == ToString(id)) {
    outcome += " is as it was: " + PlaceText(*server);
  } else {
    deps_.events.Add(Severity::kInfo, "server.set", outcome, {.server = id, .by = request.operator_()});
  }
  response.set_outcome(outcome);
  *response.mutable_status() = ToProto(Status::Ok());
  return response;
}

proto::ChangeDiskResponse TopologyAdmin::ChangeDisk(const proto::ChangeDiskRequest& request) {
  proto::ChangeDiskResponse response;
  const auto fail = [&](const Status& status) {
    *response.mutable_status() = ToProto(status);
    return response;
  };
  FoundDisk disk = FindDisk(deps_.servers, request.disk_uuid(), request.action() == proto::DISK_FORGET);
  if (disk.server == nullptr)
    return fail(Status(StatusCode::kNotFound, "no server has, or had, a disk " + request.disk_uuid()));
  if (request.force() && request.reason().empty())
    return fail(Status(StatusCode::kInvalidArgument, "--force needs --reason: it is kept in the event log"));
  proto::DiskRecord& record = disk.roster[disk.at];
  const ServerId id = disk.server->id;
  const std::string what = ToString(id) + ": disk " + record.path() + " (" + record.disk_uuid() + ")";
  std::string kind;
  std::string outcome;
  switch (request.action()) {
    case proto::DISK_DRAIN: {
      if (request.has_pace()) *response.mutable_pace() = request.pace();
      Status checked = CheckDrain(disk, deps_.spare_room.keeps_trash(), &response);
      if (checked.ok()) checked = CheckPace(*disk.server, request.pace());
      if (!checked.ok()) return fail(checked);
      if (response.refusals_size() > 0 && !request.force() && !request.preview())
        return fail(Status(StatusCode::kFailedPrecondition, "refused: " + response.refusals(0)));
      if (!record.draining()) record.clear_drain_pace();
      if (request.has_pace()) record.mutable_drain_pace()->MergeFrom(request.pace());
      record.set_draining(true);
      *record.mutable_since() = deps_.time.TimeNow();
      kind = "disk.draining";
      outcome = what + " is being drained: its " + std::to_string(disk.info->chunks()) + " chunks (" +
                std::to_string(disk.info->used_bytes() >> 20) + " MiB) move to other disks of the server" +
                LimitsText(record.drain_pace());
      break;
    }
    case proto::DISK_UNDRAIN:
      if (!record.draining()) return fail(Status(StatusCode::kFailedPrecondition, what + " is not being drained"));
      record.set_draining(false);
      record.clear_since();
      kind = "disk.in-service";
      outcome = what + " is in service again";
      break;
    case proto::DISK_FORGET:
      if (!record.missing()) {
        return fail(Status(StatusCode::kFailedPrecondition,
                           what + " is there: only a missing one is forgotten (leave it out and reload its server)"));
      }
      // Forgotten now, it would be as if the server never had it, and "never had that chunk" would count as a vote.
      if (!record.absence_settled()) {
        return fail(Status(StatusCode::kFailedPrecondition,
                           what + " cannot be forgotten yet: its server has not confirmed that it knows of the loss. It does within a "
                                  "few seconds once it is up; one of an older version has to be upgraded first, one that does not "
                                  "come back is removed (cairn server remove " + ToString(id) + ")"));
      }
      kind = "disk.forgotten";
      outcome = what + " is forgotten";
      break;
    default:
      return fail(Status(StatusCode::kInvalidArgument, "unknown action on a disk"));
  }
  if (!request.preview()) {
    record.set_reason(request.reason());
    if (request.action() == proto::DISK_FORGET) disk.roster.erase(disk.roster.begin() + static_cast<ptrdiff_t>(disk.at));
    if (const Status set = deps_.server_keeper.SetDisks(id, disk.roster); !set.ok()) return fail(set);
    deps_.events.Add(request.force() ? Severity::kWarning : Severity::kInfo, kind,
                     outcome + (request.force() ? " (forced)" : "") + (request.reason().empty() ? "" : ": " + request.reason()),
                     {.server = id, .by = request.operator_()});
    response.set_outcome(outcome);
  }
  *response.mutable_status() = ToProto(Status::Ok());
  return response;
}

proto::LogLevelResponse TopologyAdmin::ChangeLogLevel(const proto::LogLevelRequest& request) {
  proto::LogLevelResponse response;
  const auto fail = [&](const Status& status) {
    *response.mutable_status() = ToProto(status);
    return response;
  };
  if (!IsLogLevel(request.level()))
    return fail(Status(StatusCode::kInvalidArgument, "'" + request.level() + "' is none of debug, info, warning and error"));
  for (uint32_t server : request.servers()) {
    if (deps_.servers.Find(ServerId(server)) == nullptr)
      return fail(Status(StatusCode::kNotFound, "there is no server " + ToString(ServerId(server))));
    if (!deps_.servers.IsUp(ServerId(server)))
      return fail(Status(StatusCode::kFailedPrecondition, ToString(ServerId(server)) + " is down; it starts with its --log-level"));
  }
  std::string who;
  for (uint32_t server : request.servers()) {
    proto::MasterToChunkserver message;
    message.mutable_set_log_level()->set_level(request.level());
    deps_.to_servers.SendToServer(ServerId(server), std::move(message));
    who += (who.empty() ? "" : ", ") + ToString(ServerId(server));
  }
  if (request.master()) {
    (void)SetLogLevel(request.level());
    who += std::string(who.empty() ? "" : ", ") + "the master";
  }
  if (who.empty()) return fail(Status(StatusCode::kInvalidArgument, "name the master, servers or all"));
  response.set_outcome(who + (request.servers_size() + (request.master() ? 1 : 0) == 1 ? " logs" : " log") + " at level " +
                       request.level() + " until the next restart");
  deps_.events.Add(Severity::kInfo, "log.level", response.outcome(), {.by = request.operator_()});
  *response.mutable_status() = ToProto(Status::Ok());
  return response;
}

}  // namespace cairn::master
