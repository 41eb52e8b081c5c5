#include "cli/admin/group_commands.h"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <memory>
#include <ostream>
#include <thread>

#include "cli/admin/group_text.h"
#include "cli/admin/status_text.h"
#include "cli/core/config.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"

namespace cairn::cli {
namespace {

Status RunListMasters(Context& context) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  CAIRN_ASSIGN_OR_RETURN(const auto group, AdminClient(context, masters).ListMasters());
  *context.out << (context.json ? JsonText(ToJson(group)) + "\n" : MasterGroupText(group));
  return Status::Ok();
}

// So that the next command of a script does not find the chunkservers down.
void AwaitChunkservers(AdminClient& admin, const proto::StatusResponse& before) {
  constexpr int kMostPolls = 50;
  const auto up = [](const proto::StatusResponse& status) {
    return std::count_if(status.servers().begin(), status.servers().end(),
                         [](const auto& server) { return server.state() == "up"; });
  };
  for (int poll = 0; poll < kMostPolls && !Interrupted(); ++poll) {
    const auto now = admin.ClusterStatus();
    if (!now.ok() || up(*now) >= up(before)) return;
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
}

// The answer can be lost with the term that the handover ends. The next leader then shows whether it worked.
Result<proto::HandoverResponse> HandOverOnce(AdminClient& admin, const proto::HandoverRequest& request) {
  CAIRN_ASSIGN_OR_RETURN(const auto before, admin.ClusterStatus());
  auto answer = admin.Handover(request);
  if (answer.ok()) AwaitChunkservers(admin, before);
  if (answer.code() != StatusCode::kUnavailable) return answer;
  const auto after = admin.ClusterStatus();
  if (!after.ok()) return answer;
  const std::string& leader = after->master_group().leader();
  const bool reached =
      request.name().empty() ? leader != before.master_group().leader() : leader == request.name();
  if (leader.empty() || !reached) return answer;
  proto::HandoverResponse response;
  response.set_leader(leader);
  response.set_outcome(leader + " leads now");
  return response;
}

Status RunHandover(Context& context, const std::string& name, const CLI::Option& force) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  AdminClient admin(context, masters);
  proto::HandoverRequest request;
  request.set_name(name);
  request.set_force(force.count() > 0 && force.as<bool>());
  request.set_operator_(UserName(getuid()));
  CAIRN_ASSIGN_OR_RETURN(const auto response, HandOverOnce(admin, request));
  *context.out << (context.json ? JsonText(ToJson(response)) : response.outcome()) << '\n';
  return Status::Ok();
}

Status RunRemoveMaster(Context& context, const std::string& name) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  proto::RemoveMasterRequest request;
  request.set_name(name);
  request.set_operator_(UserName(getuid()));
  CAIRN_ASSIGN_OR_RETURN(const auto response, AdminClient(context, masters).RemoveMaster(request));
  *context.out << (context.json ? JsonText(ToJson(response)) : response.outcome()) << '\n';
  return Status::Ok();
}

}  // namespace

Result<proto::BackupResponse> BackUpMaster(AdminClient& admin, const std::string& name,
                                           const proto::BackupRequest& request) {
  CAIRN_ASSIGN_OR_RETURN(const auto group, admin.ListMasters());
  for (const proto::MasterStatus& master : group.masters()) {
    if (master.name() != name) continue;
    // A single master need not advertise an address that works from here.
    return group.has_etcd() ? admin.BackupAt(master.address(), request) : admin.Backup(request);
  }
  return Status(StatusCode::kNotFound, "there is no master '" + name + "'; see `cairn master list`");
}

void RegisterGroupCommands(CLI::App& master, Context& context) {
  CLI::App* list = master.add_subcommand("list", "Each master's role and lag, and the members of etcd");
  list->callback([&context] { context.Report(RunListMasters(context)); });

  auto name = std::make_shared<std::string>();
  CLI::App* handover = master.add_subcommand("handover", "Make a standby the leader");
  handover->add_option("name", *name, "The standby (default: the one with the least lag)");
  const CLI::Option* force = handover->add_flag("--force")->description(
      "Even if its clock differs, or some clients cannot reach it");
  handover->callback([&context, name, force] { context.Report(RunHandover(context, *name, *force)); });

  CLI::App* remove = master.add_subcommand("remove", "Forget a master that has been stopped for good");
  remove->add_option("name", *name, "As `cairn master list` shows it")->required();
  remove->callback([&context, name] { context.Report(RunRemoveMaster(context, *name)); });

  for (CLI::App* command : {list, handover, remove}) command->add_flag("--json", context.json, "Print JSON");
}

}  // namespace cairn::cli
