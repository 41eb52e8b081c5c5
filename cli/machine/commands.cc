// The command line of `cairn machine`.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <sstream>

#include "cli/admin/admin_client.h"
#include "cli/admin/security_text.h"
#include "cli/core/config.h"
#include "cli/core/flag_units.h"
#include "cli/machine/address.h"
#include "cli/machine/checks.h"
#include "cli/machine/config_edits.h"
#include "cli/machine/credentials.h"
#include "cli/machine/former_machines.h"
#include "cli/machine/layout.h"
#include "cli/machine/recover.h"
#include "cli/machine/registry_commands.h"
#include "cli/machine/restart_command.h"
#include "cli/machine/set_up.h"
#include "cli/machine/sync.h"
#include "common/escape.h"
#include "common/identity/machine.h"
#include "common/json_names.h"

namespace cairn::cli {
namespace {

struct MachineFlags {
  MachinePlan plan;
  RecoverFlags recover;
  std::vector<std::string> token;
  bool dry_run = false;
  bool force = false;
  double timeout_seconds = 300;
};

struct FirstInvitation {
  const char* key;
  const char* whom;
  bool master;
  bool chunkserver;
  uint32_t uses;
};
constexpr FirstInvitation kFirstInvitations[] = {
    {"master", "the next two servers, for failover", true, true, 2},
    {"chunkserver", "up to 100 further servers", false, true, 100},
    {"client", "up to 100 clients", false, false, 100}};

Status NormalizeMachinePath(std::string& path) {
  if (path.empty()) return Status::Ok();
  std::error_code error;
  const std::filesystem::path absolute = std::filesystem::absolute(path, error);
  if (error) return ErrnoStatus(error.value(), path);
  path = (absolute / "").lexically_normal().parent_path();
  return CheckConfigText(path);
}

Status NormalizeMachineFlags(MachinePlan& plan) {
  for (std::string& disk : plan.disks) CAIRN_RETURN_IF_ERROR(NormalizeMachinePath(disk));
  // A shell pattern such as /srv/* also matches lost+found.
  if (plan.disks.size() > 1)
    std::erase_if(plan.disks, [](const std::string& disk) { return disk.ends_with("/lost+found"); });
  for (std::string* path : {&plan.mount_point, &plan.backup_directory})
    CAIRN_RETURN_IF_ERROR(NormalizeMachinePath(*path));
  if (plan.host.size() > 2 && plan.host.starts_with('[') && plan.host.ends_with(']'))
    plan.host = plan.host.substr(1, plan.host.size() - 2);
  CAIRN_RETURN_IF_ERROR(CheckConfigText(plan.rack));
  return CheckConfigText(plan.zone);
}

// --disk takes all words up to the next flag.
void TakeTokenFromDisks(MachineFlags& flags) {
  std::erase(flags.token, "");  // as a repeated init gives it to a script
  std::vector<std::string>& disks = flags.plan.disks;
  if (!flags.token.empty() || disks.size() < 2 ||
      !(disks.back() == "-" || disks.back().starts_with("cairn1-")))
    return;
  flags.token.push_back(disks.back());
  disks.pop_back();
}

// One run of a command, with what it prints at its end.
class MachineCommand {
 public:
  MachineCommand(Context& context, MachineFlags flags, bool sets_up)
      : context_(context),
        flags_(std::move(flags)),
        changes_({.dry_run = flags_.dry_run,
                  .by_command = sets_up,
                  .timeout_ms = static_cast<int64_t>(flags_.timeout_seconds * 1000),
                  .steps = context.json ? nullptr : context.out,
                  .remarks = context.err}) {}

  Status Init() {
    flags_.plan.init = true;
    CAIRN_RETURN_IF_ERROR(OpenForSetUp());
    CAIRN_RETURN_IF_ERROR(InitMachine(context_, changes_, flags_.plan));
    DescribeSetUp();
    CAIRN_ASSIGN_OR_RETURN(const std::string key, ClusterKeyOfMachine(changes_));
    result_["secret_file"] = key;
    for (const FirstInvitation& invitation : kFirstInvitations)
      result_["join"][invitation.key] = {{"token", ""}, {"command", ""}};
    if (flags_.dry_run) return Status::Ok();
    text_ += "\nSave a copy of " + EscapeLine(key) + " apart from the backups: they need it.\n";
    CAIRN_ASSIGN_OR_RETURN(const bool invites, NeedsInvitations());
    if (!invites) {
      text_ += "`cairn machine invite` prints the line for another machine.\n";
      return Status::Ok();
    }
    text_ += "These lines work for an hour; `cairn machine invite` makes more.\n";
    for (const FirstInvitation& invitation : kFirstInvitations) CAIRN_RETURN_IF_ERROR(Invite(invitation));
    if (!flags_.plan.adopt) return Status::Ok();
    CAIRN_RETURN_IF_ERROR(InviteFormer());
    return ForgetRecovery();
  }

  Status Recover() {
    for (std::string* path : {&flags_.recover.source, &flags_.recover.key_file})
      CAIRN_RETURN_IF_ERROR(NormalizeMachinePath(*path));
    CAIRN_RETURN_IF_ERROR(NormalizeMachineFlags(flags_.plan));
    CAIRN_RETURN_IF_ERROR(OpenAsRoot());
    CAIRN_ASSIGN_OR_RETURN(const Recovery recovery,
                           RecoverCluster(context_, changes_, flags_.plan, flags_.recover));
    result_.update(recovery.report);
    result_["rejoin"] = nlohmann::json::array();
    NoteMachine();
    if (flags_.dry_run) return Status::Ok();
    if (!recovery.adopted) {
      text_ = "The cluster serves again, with the masters that it had.\n";
      return Status::Ok();
    }
    text_ = fmt::format("The cluster serves again, with {} as its only master.\n", changes_.state().name());
    CAIRN_RETURN_IF_ERROR(InviteFormer());
    const auto& masters = changes_.state().master_addresses();
    const std::string own = identity::MachineAddress(changes_.state().host(), identity::kMachineMasterPort);
    if (!recovery.kept_address && std::ranges::count(masters, own) != 0) {
      text_ += fmt::format(
          "\nOn other machines that kept their system:\n  sudo cairn machine join --master {}\n", own);
    }
    text_ += "\nWhen the servers are back, review `cairn master changes`, and then add any new ones.\n";
    recovered_ = true;
    return Status::Ok();
  }

  Status Join() {
    TakeTokenFromDisks(flags_);
    proto::JoinToken token;
    if (!flags_.token.empty()) {
      CAIRN_ASSIGN_OR_RETURN(token, ReadJoinToken(context_, flags_.token));
    }
    if (!context_.master.empty()) {
      CAIRN_ASSIGN_OR_RETURN(const auto masters, ParseMasters(context_.master));
      *token.mutable_masters() = {masters.begin(), masters.end()};
    }
    CAIRN_RETURN_IF_ERROR(OpenForSetUp());
    if (flags_.token.empty()) CAIRN_RETURN_IF_ERROR(NameOwnCluster(token));
    CAIRN_RETURN_IF_ERROR(JoinMachine(changes_, flags_.plan, token));
    DescribeSetUp();
    if (changes_.state().roles().master() && !changes_.state().report().votes())
      text_ += "Failover begins when a third master has joined.\n";
    return Status::Ok();
  }

  Status Leave() {
    CAIRN_RETURN_IF_ERROR(OpenAsRoot());
    const std::string& name = changes_.state().name();
    text_ = name.empty() ? "This machine is not set up by `cairn machine`.\n"
                         : name + " has left the cluster. Its data stays on its disks.\n";
    return LeaveCluster(changes_, flags_.force);
  }

  Status Move() {
    CAIRN_RETURN_IF_ERROR(NormalizeMachineFlags(flags_.plan));
    MachineMove move{.host = flags_.plan.host};
    if (!context_.master.empty()) {
      CAIRN_ASSIGN_OR_RETURN(move.masters, ParseMasters(context_.master));
    }
    CAIRN_RETURN_IF_ERROR(OpenAsRoot());
    CAIRN_RETURN_IF_ERROR(MoveMachine(changes_, move));
    result_["address"] = changes_.state().host();
    text_ = fmt::format("{} is at {}.\n", changes_.state().name(), changes_.state().host());
    return Status::Ok();
  }

  Status Sync() {
    CAIRN_RETURN_IF_ERROR(OpenAsRoot());
    return SyncMachine(changes_);
  }

  void Report(const Status& status) {
    if (!status.ok() && Interrupted() && status.code() != StatusCode::kInterrupted) {
      // Ctrl-C also ends the program that was running, whose failure would mislead.
      context_.Report({StatusCode::kInterrupted, "interrupted; repeat the command to go on"});
    } else if (!status.ok()) {
      std::istringstream lines(Describe(status));
      for (std::string line; std::getline(lines, line);) context_.Report({status.code(), line});
    } else if (context_.json) {
      result_["changed"] = !changes_.steps().empty();
      result_["dry_run"] = flags_.dry_run;
      result_["steps"] = changes_.steps();
      result_["warnings"] = changes_.warnings();
      *context_.out << JsonText(result_) << "\n";
    } else {
      *context_.out << (flags_.dry_run ? "This was a dry run: nothing was changed.\n" : text_);
    }
    // Until its lines are out, a repeat must go on instead of refusing.
    if (recovered_ && context_.out->flush()) context_.Report(ForgetRecovery());
  }

 private:
  Status OpenAsRoot() {
    CAIRN_RETURN_IF_ERROR(CheckRoot());
    umask(022);  // the user cairn must be able to read what root creates
    CAIRN_RETURN_IF_ERROR(changes_.Open());
    NoteMachine();
    return Status::Ok();
  }

  Status OpenForSetUp() {
    CAIRN_RETURN_IF_ERROR(NormalizeMachineFlags(flags_.plan));
    // The checks name the lack of root together with the other problems.
    return CheckRoot().ok() ? OpenAsRoot() : Status::Ok();
  }

  Status NameOwnCluster(proto::JoinToken& token) {
    CAIRN_RETURN_IF_ERROR(CheckRoot());
    const proto::MachineState& state = changes_.state();
    if (state.secret().empty() || changes_.Pending(kEnrolMark))
      return {StatusCode::kInvalidArgument,
              "this machine has not joined yet; give a token from `cairn machine invite`"};
    token.set_cluster_id(state.cluster_id());
    token.set_authority_fingerprint(state.authority_fingerprint());
    if (token.masters().empty()) *token.mutable_masters() = state.master_addresses();
    return Status::Ok();
  }

  // An earlier run may have been killed before it printed the invitations. A second machine proves that they
  // were printed, unless it came with adopted metadata.
  Result<bool> NeedsInvitations() {
    if (!changes_.steps().empty() || flags_.plan.adopt) return true;
    proto::SecurityRequest request;
    request.set_action(proto::SecurityRequest::LIST_MACHINES);
    const auto& known = changes_.state().master_addresses();
    const std::vector<std::string> masters(known.begin(), known.end());
    CAIRN_ASSIGN_OR_RETURN(const auto list, AdminClient(context_, masters).Security(request));
    return list.machines_size() < 2;
  }

  void NoteMachine() {
    result_["name"] = changes_.state().name();
    result_["roles"] = identity::MachineRoleNames(changes_.state().roles());
  }

  void DescribeSetUp() {
    NoteMachine();
    text_ = fmt::format("{} is {}set up as {}.\n", changes_.state().name(),
                        changes_.steps().empty() ? "already " : "",
                        fmt::join(identity::MachineRoleNames(changes_.state().roles()), ", "));
    if (changes_.state().roles().master() && !changes_.state().roles().chunkserver())
      text_ += "It stores no file data; for that, repeat the command with --disk DIR.\n";
  }

  Status Invite(const FirstInvitation& invitation) {
    proto::SecurityRequest request;
    request.set_uses(invitation.uses);
    proto::MachineRoles& roles = *request.mutable_machine()->mutable_roles();
    roles.set_master(invitation.master);
    roles.set_chunkserver(invitation.chunkserver);
    roles.set_client(true);
    const auto& masters = changes_.state().master_addresses();
    const auto invited = InviteMachine(context_, {masters.begin(), masters.end()}, request);
    if (invited.code() == StatusCode::kResourceExhausted) {
      changes_.Warn(invited.status().message());
      return Status::Ok();
    }
    CAIRN_RETURN_IF_ERROR(invited.status());
    const std::string command = MachineJoinCommand(invited->token(), roles);
    result_["join"][invitation.key] = {{"token", invited->token()}, {"command", command}};
    text_ += fmt::format("\nOn {}:\n  {}\n", invitation.whom, command);
    return Status::Ok();
  }

  Status InviteFormer() {
    CAIRN_ASSIGN_OR_RETURN(const auto lines, InviteFormerServers(context_, changes_));
    result_["rejoin"] = nlohmann::json::array();
    if (!lines.empty()) {
      text_ +=
          "\nRun each line within an hour on that machine or its replacement, with its data disks as DIR.\n"
          "For one that is gone with its disks, run `cairn machine remove NAME`.\n";
    }
    for (const RejoinLine& line : lines) {
      result_["rejoin"].push_back({{"name", line.name}, {"token", line.token}, {"command", line.command}});
      text_ += fmt::format("\n{}:\n  {}\n", EscapeLine(line.name), line.command);
    }
    return Status::Ok();
  }

  Context& context_;
  MachineFlags flags_;
  MachineChanges changes_;
  nlohmann::json result_;
  std::string text_;
  bool recovered_ = false;
};

void AddMachinePlanOptions(CLI::App& command, MachinePlan& plan) {
  // An unset variable in a script must not silently drop a role.
  const auto add = [&command](const char* name, auto& value, const char* type, const char* help) {
    command.add_option(name, value, help)->type_name(type)->check([](const std::string& text) {
      return text.empty() ? "it needs a value" : "";
    });
  };
  add("--disk", plan.disks, "DIR",
      "Store chunks in these directories, one per disk: empty ones, or this cluster's");
  add("--mount", plan.mount_point, "DIR", "Mount the cluster here, also at boot");
  command.add_flag("--write-behind", plan.write_behind, "Give that mount the option write_behind")
      ->needs("--mount");
  add("--name", plan.name, "NAME", "The machine's name (default: its short host name)");
  add("--address", plan.host, "HOST",
      "Name or IP address at which the others reach it (default: by its routes)");
  add("--rack", plan.rack, "RACK", "The chunkserver's rack, for placement");
  add("--zone", plan.zone, "ZONE", "The chunkserver's zone, for placement");
  add("--backup-dir", plan.backup_directory, "DIR",
      "For a master's hourly backups (default: /var/backups/cairn)");
  command.add_flag("--metrics", plan.metrics,
                   "Serve metrics for Prometheus, without a login, on ports 9401, 9411 and 9431");
  command.add_flag("--s3", plan.gateway, "Run an S3 gateway on port 9420");
}

void AddRecoverOptions(CLI::App& command, RecoverFlags& flags) {
  command.add_option("--cluster-key", flags.key_file, "The saved cluster key (default: this machine's)")
      ->type_name("FILE")
      ->check(NeedsValue);
  command
      .add_option("--from", flags.source,
                  "Use this store, backup or copy, or the newest in this directory, even if others are newer")
      ->type_name("PATH")
      ->check(NeedsValue);
  command
      .add_option("--stopped", flags.stopped,
                  "Masters that do not answer, and that you know to be stopped for good, separated by commas")
      ->type_name("NAME")
      ->delimiter(',')
      ->check(NeedsValue);
  command.add_flag("--yes", flags.yes, "Do not ask; this does not replace --stopped");
}

}  // namespace

void RegisterMachineCommands(CLI::App& app, Context& context) {
  CLI::App* machine = app.add_subcommand("machine", "Set up, list and remove the machines of a cluster");
  machine->require_subcommand(1);
  const auto flags = std::make_shared<MachineFlags>();
  const auto add = [&](const char* name, Status (MachineCommand::*run)(), const char* help) {
    CLI::App* command = machine->add_subcommand(name, help);
    const bool sets_up =
        run == &MachineCommand::Init || run == &MachineCommand::Join || run == &MachineCommand::Recover;
    if (sets_up) AddMachinePlanOptions(*command, flags->plan);
    command->add_option("--timeout", flags->timeout_seconds, "Give up waiting after this long (default: 5m)")
        ->type_name("TIME")
        ->transform(DurationIn(1000))
        ->check(NeedsMachineTimeout);
    command->add_flag("--dry-run", flags->dry_run, "Check and show the steps, but change nothing");
    command->add_flag("--json", context.json, "Print JSON");
    command->callback([&context, flags, run, sets_up] {
      MachineCommand running(context, *flags, sets_up || run == &MachineCommand::Move);
      running.Report((running.*run)());
    });
    return command;
  };
  add("init", &MachineCommand::Init, "Create a cluster on this machine, and print how others join")
      ->add_flag("--adopt", flags->plan.adopt, "Take in the single master whose metadata is already here");
  add("join", &MachineCommand::Join, "Set this machine up as master, chunkserver or client")
      ->add_option("token", flags->token,
                   "From `cairn machine init` or `invite`; - reads it from standard input. A machine that "
                   "has joined needs one only for a new role");
  AddRecoverOptions(*add("recover", &MachineCommand::Recover,
                         "Bring back a cluster that has lost etcd or masters, from the newest metadata left"),
                    flags->recover);
  RegisterMachineRegistryCommands(*machine, context);
  RegisterMachineRestart(*machine, context);
  add("leave", &MachineCommand::Leave, "Take this machine out of its cluster, and keep its data")
      ->add_flag("--force", flags->force,
                 "Also with replicas on it, without an answer of the cluster, or as its only master");
  add("move", &MachineCommand::Move,
      "Follow a change of this machine's address; if all masters have moved, list them with --master")
      ->add_option(
          "--address", flags->plan.host,
          "Its new name or IP address (default: the recorded one if it still has that, or by its routes)")
      ->type_name("HOST")
      ->check(NeedsValue);
  add("sync", &MachineCommand::Sync, "Follow the cluster's changes now, as a timer does");
}

}  // namespace cairn::cli
