#include "cli/machine/former_machines.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <set>

#include "cli/admin/admin_client.h"
#include "cli/core/format.h"
#include "cli/core/system.h"
#include "cli/machine/credentials.h"
#include "cli/machine/layout.h"
#include "cli/machine/master_role.h"
#include "cli/machine/registry_commands.h"
#include "common/identity/machine.h"

namespace cairn::cli {
namespace {

// The former masters' addresses are still on record, but only this one is sure to answer.
std::vector<std::string> MasterOfThisMachine(MachineChanges& changes) {
  return {identity::MachineAddress(changes.state().host(), identity::kMachineMasterPort)};
}

bool HasListedRole(const proto::MachineInfo& machine, const std::string& role) {
  return std::ranges::count(machine.roles(), role) != 0;
}

// kFailedPrecondition: it is a chunkserver that runs.
Result<proto::SecurityResponse> InviteFormerServer(const Context& context, MachineChanges& changes,
                                                   const proto::MachineInfo& machine) {
  proto::SecurityRequest request;
  request.mutable_machine()->set_replaces(machine.name());
  request.add_addresses(MasterOfThisMachine(changes).front());
  auto invited = InviteMachine(context, MasterOfThisMachine(changes), request);
  if (invited.code() != StatusCode::kFailedPrecondition || !HasListedRole(machine, "master")) return invited;
  // It has kept its system, and needs the token only as consent to give up its store.
  request.mutable_machine()->clear_replaces();
  request.mutable_machine()->mutable_roles()->set_master(true);
  return InviteMachine(context, MasterOfThisMachine(changes), request);
}

}  // namespace

Result<std::vector<RejoinLine>> InviteFormerServers(const Context& context, MachineChanges& changes) {
  proto::SecurityRequest request;
  request.set_action(proto::SecurityRequest::LIST_MACHINES);
  CAIRN_ASSIGN_OR_RETURN(auto list, AdminClient(context, MasterOfThisMachine(changes)).Security(request));
  // The number of tokens is limited.
  std::stable_partition(list.mutable_machines()->begin(), list.mutable_machines()->end(),
                        [](const proto::MachineInfo& machine) { return HasListedRole(machine, "master"); });
  constexpr size_t kMaxLines = 200;
  std::vector<RejoinLine> lines;
  for (const proto::MachineInfo& machine : list.machines()) {
    const bool master = HasListedRole(machine, "master");
    if (machine.name() == changes.state().name() || machine.state() == "leaving" ||
        !(master || HasListedRole(machine, "chunkserver")))
      continue;
    const auto invited = lines.size() < kMaxLines
                             ? InviteFormerServer(context, changes, machine)
                             : Status(StatusCode::kResourceExhausted, "there are too many");
    if (invited.code() == StatusCode::kFailedPrecondition && !master) continue;
    if (invited.code() == StatusCode::kResourceExhausted) {
      changes.Warn("some servers get no line (" + invited.status().message() +
                   "); use `cairn machine invite --replace NAME`");
      continue;
    }
    CAIRN_RETURN_IF_ERROR(invited.status());
    if (invited->tokens().empty())
      return Status(StatusCode::kMalformed, "the master's answer describes no token");
    lines.push_back({machine.name(), invited->token(),
                     MachineJoinCommand(invited->token(), invited->tokens(0).machine().roles())});
  }
  return lines;
}

Status RemoveFormerOwnersOfDisks(const Context& context, MachineChanges& changes,
                                 const proto::MachineView& view) {
  const std::string prefix = "chunkserver@";
  std::set<std::string> owners;
  for (const proto::MachineServer& server : view.servers()) {
    // An identity that was joined by hand stays in use on the machine that has it.
    if (!server.removed() && server.owner().starts_with(prefix))
      owners.insert(server.owner().substr(prefix.size()));
  }
  AdminClient admin(context, MasterOfThisMachine(changes));
  proto::SecurityRequest request;
  request.set_action(proto::SecurityRequest::LIST_MACHINES);
  CAIRN_ASSIGN_OR_RETURN(const auto list,
                         owners.empty() ? proto::SecurityResponse() : admin.Security(request));
  request.set_action(proto::SecurityRequest::REMOVE_MACHINE);
  request.set_operator_(UserName(getuid()));
  for (const proto::MachineInfo& machine : list.machines()) {
    if (!owners.contains(machine.name()) || machine.name() == changes.state().name()) continue;
    request.set_name(machine.name());
    const Status removed =
        changes.Step("remove the former machine " + machine.name() + ", whose disks are here",
                     [&] { return admin.Security(request).status(); });
    if (!removed.ok()) return removed.WithContext("a disk still belongs to " + machine.name());
  }
  return Status::Ok();
}

Result<bool> IsSupersededMaster(const proto::MachineState& state, const proto::MachineView& view) {
  const std::string& founding = view.founding().token();
  // Without a founding on record, a replicated log may well be the one that it follows.
  if (view.leader() == state.name() || (view.replicated() && founding.empty())) return false;
  if (!state.report().etcd_endpoints().empty()) return state.etcd_founding() != founding;
  // Outside etcd, only a single master has a store.
  return state.etcd_founding().empty() ? PathExists(std::string(kMasterDirectory) + "/meta") : false;
}

Status RetireSupersededMaster(MachineChanges& changes) {
  CAIRN_RETURN_IF_ERROR(UndoMasterRole(changes));
  CAIRN_RETURN_IF_ERROR(RetireMasterStore(changes));
  CAIRN_RETURN_IF_ERROR(changes.RemoveFile(kRecoveryFile).status());
  return changes.Finish(kSupersededMark);
}

}  // namespace cairn::cli
