#include "cli/machine/registry_commands.h"

#include <fmt/format.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <ostream>

#include "cli/admin/admin_client.h"
#include "cli/admin/security_text.h"
#include "cli/admin/status_text.h"
#include "cli/core/config.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/core/waiting.h"
#include "common/identity/machine.h"
#include "common/quantity.h"
#include "common/terminal.h"

namespace cairn::cli {
namespace {

constexpr int64_t kRemovalPollMs = 500;

// Of all three commands; each binds those that it has.
struct RegistryArguments {
  TokenArguments token;
  std::vector<std::string> roles;
  std::string name;  // of the machine to replace or remove
  std::string timeout = "5m";
  bool force = false;
  bool dry_run = false;
};

Result<proto::MachineRoles> ParseInvitedRoles(const RegistryArguments& given) {
  proto::MachineRoles roles;
  if (given.roles.empty() && given.name.empty()) {
    // A token that is restricted to volumes is meant for a tenant, who must not store other tenants' chunks.
    roles.set_chunkserver(given.token.volumes.empty() && !given.token.read_only);
    roles.set_client(true);
  }
  for (const std::string& text : given.roles) {
    const std::string role = AsciiLower(TrimPadding(text));
    if (role == "master") {
      roles.set_master(true);
    } else if (role == "chunkserver") {
      roles.set_chunkserver(true);
    } else if (role == "client") {
      roles.set_client(true);
    } else if (role == "gateway") {
      roles.set_gateway(true);
    } else {
      return Status(StatusCode::kInvalidArgument,
                    "--role takes master, chunkserver, client and gateway, not " + QuoteInput(text));
    }
  }
  return roles;
}

void PrintRegistryOutcome(const Context& context, const proto::SecurityResponse& response,
                          const std::string& line, nlohmann::json object) {
  if (context.json) {
    object["outcome"] = response.outcome();
    object["warnings"] = ToJson(response)["warnings"];
    *context.out << JsonText(object) << "\n";
    return;
  }
  *context.out << line << "\n" << std::flush;
  for (const std::string& warning : response.warnings())
    PrintMessage(*context.err, "cairn", "warning: " + warning);
}

Status RunMachineInvite(const Context& context, const RegistryArguments& given) {
  proto::SecurityRequest request;
  CAIRN_RETURN_IF_ERROR(FillTokenTerms(given.token, &request));
  CAIRN_ASSIGN_OR_RETURN(*request.mutable_machine()->mutable_roles(), ParseInvitedRoles(given));
  request.mutable_machine()->set_replaces(given.name);
  request.set_dry_run(given.dry_run);
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  CAIRN_ASSIGN_OR_RETURN(const auto response, InviteMachine(context, masters, request));
  if (response.tokens().empty()) return {StatusCode::kMalformed, "the master's answer describes no token"};
  const proto::TokenInfo& token = response.tokens(0);
  const std::string command =
      given.dry_run ? "" : MachineJoinCommand(response.token(), token.machine().roles());
  if (!context.json && !given.dry_run && context.out_is_terminal)
    *context.err << "Run this on the new machine before "
                 << IsoTime({.seconds = token.expires_unix_seconds()}) << ":\n";
  PrintRegistryOutcome(context, response, given.dry_run ? response.outcome() : command,
                       {{"changed", !given.dry_run},
                        {"dry_run", given.dry_run},
                        {"token", response.token()},
                        {"command", command},
                        {"id", token.id()},
                        {"roles", identity::MachineRoleNames(token.machine().roles())},
                        {"replaces", token.machine().replaces()},
                        {"uses", token.uses_left()},
                        {"expires_unix_seconds", token.expires_unix_seconds()}});
  return Status::Ok();
}

Result<proto::SecurityResponse> FetchMachineList(AdminClient& admin) {
  proto::SecurityRequest request;
  request.set_action(proto::SecurityRequest::LIST_MACHINES);
  return admin.Security(request);
}

Status RunMachineList(const Context& context, const RegistryArguments&) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  AdminClient admin(context, masters);
  auto list = FetchMachineList(admin);
  if (list.code() == StatusCode::kNotPermitted)
    return {list.code(), list.status().message() + "; or run this as root on a master's machine"};
  CAIRN_ASSIGN_OR_RETURN(const auto response, std::move(list));
  *context.out << (context.json ? JsonText({{"machines", ToJson(response)["machines"]}}) + "\n"
                                : MachineListText(response));
  return Status::Ok();
}

// Empty once the machine has left.
std::string WhyStillLeaving(const proto::SecurityResponse& list, const std::string& name) {
  bool leaving = false;
  std::string why = "`cairn machine sync` on the leader's machine takes it out of etcd";
  for (const proto::MachineInfo& machine : list.machines()) {
    leaving |= machine.name() == name && machine.state() == "leaving";
    if (!machine.problem().empty() && std::ranges::count(machine.roles(), "master") != 0)
      why += "; " + machine.name() + ": " + machine.problem();
  }
  return leaving ? why : "";
}

Status AwaitMachineRemoval(AdminClient& admin, const std::string& name, int64_t timeout_ms,
                           proto::SecurityResponse* response) {
  std::string why;
  const auto over = [&] {
    const auto list = FetchMachineList(admin);
    if (list.code() == StatusCode::kNotPermitted || list.code() == StatusCode::kAccessDenied) {
      response->add_warnings(
          "your identity went with it: follow the rest with `cairn machine list` elsewhere");
      return true;
    }
    // Other errors pass: the machine may have been the leader's.
    why = list.ok() ? WhyStillLeaving(*list, name) : list.status().message();
    if (!list.ok() || !why.empty()) return false;
    response->set_outcome("machine " + name + " is removed");
    return true;
  };
  if (WaitUntil(timeout_ms, over, kRemovalPollMs)) return Status::Ok();
  return {
      Interrupted() ? StatusCode::kInterrupted : StatusCode::kTimeout,
      fmt::format("machine {} is still leaving ({}); that goes on, and repeating this command waits for it",
                  name, why)};
}

Status RunMachineRemove(const Context& context, const RegistryArguments& given) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t timeout_ms,
                         ParseMilliseconds(given.timeout, {.name = "--timeout", .maximum = kMillisPerDay}));
  proto::SecurityRequest request;
  request.set_action(proto::SecurityRequest::REMOVE_MACHINE);
  request.set_operator_(UserName(getuid()));
  request.set_name(given.name);
  request.set_force(given.force);
  request.set_dry_run(given.dry_run);
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  AdminClient admin(context, masters);
  CAIRN_ASSIGN_OR_RETURN(auto response, admin.Security(request));
  Status removed = given.dry_run
                       ? Status::Ok()
                       : AwaitMachineRemoval(admin, given.name, static_cast<int64_t>(timeout_ms), &response);
  // Also after a timeout, because a repetition has no warnings.
  PrintRegistryOutcome(
      context, response, response.outcome(),
      {{"changed", !response.machines().empty()}, {"dry_run", given.dry_run}, {"name", given.name}});
  return removed;
}

void AddInvitationOptions(CLI::App& invite, RegistryArguments& given) {
  invite
      .add_option("--role", given.roles,
                  "Some of master, chunkserver, client and gateway, separated by commas (default: "
                  "chunkserver,client; "
                  "with --volume or --read-only: client)")
      ->delimiter(',')
      ->check(NeedsValue);
  invite
      .add_option("--replace", given.name,
                  "The machine that is removed when the token is used; its roles and volumes are the default")
      ->check(NeedsValue);
  invite.add_option("--uses", given.token.uses, "How many machines may join with it (default: 1)");
  invite.add_option("--expires", given.token.expires, "How long the token can be used (default: 1h)");
  invite
      .add_option("--volume", given.token.volumes,
                  "Clients and gateways: NAME or NAME:ro (repeatable; default: /, the root volume)")
      ->check(NeedsValue);
  invite.add_flag("--all-volumes", given.token.all_volumes,
                  "Clients and gateways: every volume, also later ones");
  invite.add_flag("--read-only", given.token.read_only, "Clients and gateways: no changes in any volume");
}

}  // namespace

Result<proto::SecurityResponse> InviteMachine(const Context& context, const std::vector<std::string>& masters,
                                              proto::SecurityRequest request) {
  request.set_action(proto::SecurityRequest::INVITE_MACHINE);
  request.set_operator_(UserName(getuid()));
  return AdminClient(context, masters).Security(request);
}

std::string MachineJoinCommand(const std::string& token, const proto::MachineRoles& roles) {
  const std::string command = "sudo cairn machine join " + token + (roles.gateway() ? " --s3" : "");
  if (roles.chunkserver()) return command + " --disk DIR";
  return roles.client() ? command + " --mount /mnt/cairn" : command;
}

void RegisterMachineRegistryCommands(CLI::App& machine, Context& context) {
  const auto given = std::make_shared<RegistryArguments>();
  const auto add = [&](const char* name, Status (*run)(const Context&, const RegistryArguments&),
                       const char* help) {
    CLI::App* command = machine.add_subcommand(name, help);
    command->add_flag("--json", context.json, "Print JSON");
    command->callback([&context, run, given] { context.Report(run(context, *given)); });
    return command;
  };
  CLI::App* invite = add("invite", RunMachineInvite, "Print the command with which another machine joins");
  AddInvitationOptions(*invite, *given);
  add("list", RunMachineList, "The machines, their roles and their problems");
  CLI::App* remove =
      add("remove", RunMachineRemove, "Take a machine out of the cluster, and revoke its identities");
  remove->add_option("name", given->name, "As `cairn machine list` shows it")->required();
  remove->add_flag("--force", given->force, "Even if its chunkserver is running and holds replicas");
  remove->add_option("--timeout", given->timeout, "How long to wait until it has left etcd (default: 5m)");
  for (CLI::App* command : {invite, remove})
    command->add_flag("--dry-run", given->dry_run, "Only check, and change nothing");
}

}  // namespace cairn::cli
