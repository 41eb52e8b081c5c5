#include "master/machines/machine_removal.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/identity/machine.h"
#include "master/access/identities.h"
#include "master/access/join_tokens.h"
#include "master/log/event_log.h"
#include "master/machines/master_machines.h"
#include "master/runtime/channels.h"
#include "master/servers/server_registry.h"
#include "master/state/chunks/chunk_cursor.h"

namespace cairn::master {

std::vector<const ServerInfo*> ServersOnMachine(const ServerRegistry& servers,
                                                const proto::MachineRecord& machine) {
  std::vector<const ServerInfo*> found;
  const auto own =
      std::ranges::find(machine.identities(), proto::ROLE_CHUNKSERVER, &proto::MachineIdentity::role);
  if (own == machine.identities().end()) return found;
  const std::string address = identity::MachineAddress(machine.host(), identity::kMachineChunkserverPort);
  for (const auto& [id, server] : servers.all()) {
    const bool connected =
        own->id() != 0 && server.channel != nullptr && server.channel->principal().id == own->id();
    if (server.mode != proto::SERVER_REMOVED && (connected || server.address == address))
      found.push_back(&server);
  }
  return found;
}

Status MachineRemoval::Check(const proto::MachineRecord& machine, const proto::MasterGroupStatus& group,
                             bool force) const {
  if (!IsMemberMachine(machine)) return Status::Ok();
  if (machine.roles().master())
    CAIRN_RETURN_IF_ERROR(CheckMasterCanGo(machine, deps_.machines.Masters(), group));
  return force ? Status::Ok() : CheckServers(machine);
}

Status MachineRemoval::CheckServers(const proto::MachineRecord& machine) const {
  for (const ServerInfo* server : ServersOnMachine(deps_.servers, machine)) {
    // The record counts, because a heartbeat's number lags and includes replicas that wait to be erased.
    if (!server->up || ChunkCursor(server->id).NextPage(deps_.meta, 1).empty()) continue;
    return {
        StatusCode::kFailedPrecondition,
        fmt::format("chunkserver {0} on {1} is running and holds replicas: first run `cairn server drain {0} "
                    "--wait` and `cairn server remove {0}`, or stop it if its disks move to another machine; "
                    "`cairn machine remove {1} --force` cuts it off",
                    ToString(server->id), machine.name())};
  }
  return Status::Ok();
}

void MachineRemoval::AddAdvice(const proto::MachineRecord& machine, MachineWarnings* warnings,
                               const google::protobuf::RepeatedField<uint32_t>& returning_servers) const {
  if (!IsMemberMachine(machine)) return;
  for (const ServerInfo* server : ServersOnMachine(deps_.servers, machine)) {
    if (std::ranges::count(returning_servers, server->id.value()) != 0) continue;
    if (server->mode == proto::SERVER_DRAINING && ChunkCursor(server->id).NextPage(deps_.meta, 1).empty()) {
      warnings->Add(fmt::format(
          "chunkserver {0} of {1} is drained, but counts as down until you run `cairn server remove {0}`",
          ToString(server->id), machine.name()));
      continue;
    }
    warnings->Add(
        fmt::format("chunkserver {0} of {1} counts as down until a machine joins with all its disks "
                    "(--disk), or you give it up with `cairn server remove {0} --force --reason TEXT`",
                    ToString(server->id), machine.name()));
  }
  if (machine.roles().master()) {
    warnings->Add("the system disk that " + machine.name() +
                  " had so far holds the cluster key: if it is out of use, erase it before it leaves your "
                  "hands, or see `cairn-master --new-authority`");
  }
}

void MachineRemoval::Begin(const std::string& id, const proto::MasterGroupStatus& group,
                           const std::string& by) {
  proto::MachineRecord machine = deps_.machines.all().at(id);
  if (!IsMemberMachine(machine)) return;
  for (const proto::MachineIdentity& own : machine.identities()) {
    deps_.tokens.Drop(own.token());
    deps_.identities.RevokeWithMachine(own.id(), by);
  }
  machine.set_state(proto::MachineRecord::LEAVING);
  deps_.machines.Save(machine);
  // A single master that was restored by hand has no machine that would finish the removal.
  if (!machine.roles().master() || (!group.has_etcd() && !AnyRunsLeader(deps_.machines.Masters(), group)))
    return Finish(id, group, by);
  deps_.events.Add(Severity::kInfo, "machine.leaving",
                   fmt::format("machine {} ({}) is leaving", machine.name(), machine.host()), {.by = by});
}

void MachineRemoval::Finish(const std::string& id, const proto::MasterGroupStatus& group,
                            const std::string& by) {
  const proto::MachineRecord* leaving = deps_.machines.Find(id);
  if (leaving == nullptr || leaving->state() != proto::MachineRecord::LEAVING) return;
  proto::MachineRecord machine = *leaving;
  machine.set_state(proto::MachineRecord::REMOVED);
  machine.clear_report();
  deps_.machines.Save(machine);
  if (machine.roles().master() && !group.has_etcd()) deps_.machines.SaveFounding({});
  deps_.events.Add(Severity::kInfo, "machine.removed",
                   fmt::format("machine {} ({}) is removed", machine.name(), machine.host()), {.by = by});
}

}  // namespace cairn::master
