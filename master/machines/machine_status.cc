#include "master/machines/machine_status.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/identity/machine.h"
#include "master/machines/machine_removal.h"
#include "master/machines/master_machines.h"
#include "master/servers/server_registry.h"

namespace cairn::master {
namespace {

constexpr char kMachineFindingPrefix[] = "machine ";
constexpr size_t kMaxMachineFindings = 10;  // of servers, and of clients

// The daemons' state shows an outage sooner than missing reports do. One running daemon proves it is up.
bool IsMachineDown(const MachineRegistry& machines, const ServerRegistry& servers,
                   const proto::MachineRecord& machine, const proto::MasterGroupStatus& group) {
  bool has_daemon = false;
  for (const ServerInfo* server : ServersOnMachine(servers, machine)) {
    if (server->up) return false;
    has_daemon = true;
  }
  for (const proto::MasterStatus& master : group.masters()) {
    if (!machine.roles().master() || !IsMasterOn(machine, master)) continue;
    if (master.role() != "down") return false;
    has_daemon = true;
  }
  return (has_daemon && machine.report().set_up()) || machines.IsSilent(machine.id());
}

bool AwaitsItsChunkserver(const ServerRegistry& servers, const proto::MachineRecord& machine) {
  if (!machine.roles().chunkserver() || !ServersOnMachine(servers, machine).empty()) return false;
  // One that was removed is not awaited.
  const std::string address = identity::MachineAddress(machine.host(), identity::kMachineChunkserverPort);
  return std::ranges::none_of(servers.all(),
                              [&](const auto& each) { return each.second.address == address; });
}

const char* MachineStateName(const MachineRegistry& machines, const ServerRegistry& servers,
                             const proto::MachineRecord& machine, const proto::MasterGroupStatus& group) {
  if (!IsMemberMachine(machine)) return "leaving";
  if (IsMachineDown(machines, servers, machine, group)) return "down";
  if (!machine.report().set_up() || AwaitsItsChunkserver(servers, machine)) return "joining";
  if (!machine.roles().master()) return "ready";
  if (group.has_etcd()) return machine.report().votes() ? "ready" : "joining";
  if (RunsLeader(machine, group)) return "ready";
  return machines.founding().token().empty() ? "waiting" : "joining";
}

std::string MachineProblem(const MachineRegistry& machines, const proto::MachineRecord& machine) {
  if (!IsMemberMachine(machine)) return "";
  if (!machine.roles().master() || !machines.IsSilent(machine.id())) return machine.report().problem();
  return fmt::format(
      "silent for over {} minutes, so etcd's certificate and members are not maintained there; check "
      "cairn-sync-master.timer on it, or run `cairn machine invite --replace {}`",
      kMachineSilenceMinutes, machine.name());
}

}  // namespace

void ListMachines(const MachineRegistry& machines, const ServerRegistry& servers,
                  const proto::MasterGroupStatus& group, proto::SecurityResponse* response) {
  std::vector<const proto::MachineRecord*> listed;
  for (const auto& [id, machine] : machines.all()) {
    if (machine.state() != proto::MachineRecord::REMOVED) listed.push_back(&machine);
  }
  std::ranges::stable_sort(listed, {}, &proto::MachineRecord::name);
  for (const proto::MachineRecord* machine : listed) {
    proto::MachineInfo* info = response->add_machines();
    info->set_name(machine->name());
    info->set_host(machine->host());
    for (const std::string& role : identity::MachineRoleNames(machine->roles())) info->add_roles(role);
    info->set_state(MachineStateName(machines, servers, *machine, group));
    info->set_problem(MachineProblem(machines, *machine));
    info->set_seen_unix_seconds(machines.SeenUnixSeconds(machine->id()));
    for (const ServerInfo* server : ServersOnMachine(servers, *machine))
      info->add_servers(ToString(server->id));
  }
}

void AddMachineFindings(const MachineRegistry& machines, const proto::MasterGroupStatus& group,
                        proto::StatusResponse* status) {
  size_t servers = 0;
  size_t clients = 0;
  for (const auto& [id, machine] : machines.all()) {
    const std::string problem = MachineProblem(machines, machine);
    const bool server = IsServerMachine(machine);
    if (problem.empty() || ++(server ? servers : clients) > kMaxMachineFindings) continue;
    *(server ? status->add_warnings() : status->add_notes()) =
        kMachineFindingPrefix + machine.name() + ": " + problem;
  }
  if (std::max(servers, clients) > kMaxMachineFindings)
    status->add_notes(fmt::format("{} machines have a problem: see `cairn machine list`", servers + clients));
  if (!group.has_etcd() &&
      std::ranges::count_if(machines.Masters(), IsMemberMachine) == kFoundingMachines - 1)
    status->add_notes("failover waits for a third master: see `cairn machine invite --role master`");
}

size_t CountMachineWarnings(const proto::StatusResponse& status) {
  return std::ranges::count_if(
      status.warnings(), [](const std::string& text) { return text.starts_with(kMachineFindingPrefix); });
}

}  // namespace cairn::master
