// quarantine list, restore, approve, export.
#include <fmt/format.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <filesystem>
#include <map>
#include <memory>

#include "cli/admin/admin.h"
#include "cli/admin/admin_client.h"
#include "cli/admin/progress_lines.h"
#include "cli/admin/quarantine_export.h"
#include "cli/admin/recovery_commands.h"
#include "cli/admin/status_text.h"
#include "cli/core/config.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "common/replace_file.h"
#include "common/replication/fragments.h"

namespace cairn::cli {
namespace {

struct QuarantineOptions {
  std::string server;  // empty: all
  bool all = false;
  bool yes = false;
  uint64_t chunk = 0;
  std::string file;
};

using SetAside = std::vector<proto::QuarantinedReplica>;

Result<std::vector<uint32_t>> ChosenServers(AdminClient& admin, const QuarantineOptions& options) {
  CAIRN_ASSIGN_OR_RETURN(const auto status, admin.ClusterStatus());
  if (!status.metadata().history_detail().empty())
    return Status(StatusCode::kUnavailable, status.metadata().history_detail());
  std::vector<uint32_t> servers;
  for (const proto::ServerStatus& server : status.servers()) servers.push_back(server.server());
  if (options.server.empty()) return servers;
  CAIRN_ASSIGN_OR_RETURN(const uint32_t only, FindServer(admin, options.server));
  std::erase_if(servers, [only](uint32_t server) { return server != only; });
  if (servers.empty())
    return Status(StatusCode::kNotFound,
                  "there is no server " + Printable(options.server) + "; see `cairn server list`");
  return servers;
}

// A server that cannot be asked is reported and fails the command, but does not keep the others from it.
Result<SetAside> OnEveryServer(Context& context, const QuarantineOptions& options,
                               std::initializer_list<proto::QuarantineAction> actions) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  AdminClient admin(context, masters);
  CAIRN_ASSIGN_OR_RETURN(const std::vector<uint32_t> servers, ChosenServers(admin, options));
  SetAside replicas;
  ProgressLines progress(context);
  const auto ask = [&](uint32_t server) -> Status {
    proto::QuarantineRequest request;
    request.set_server(server);
    request.set_operator_(UserName(getuid()));
    for (const proto::QuarantineAction action : actions) {
      request.set_action(action);
      do {
        CAIRN_ASSIGN_OR_RETURN(const auto page, admin.Quarantine(request));
        replicas.insert(replicas.end(), page.replicas().begin(), page.replicas().end());
        request.set_after(page.next());
        CAIRN_RETURN_IF_ERROR(
            progress.Tell(fmt::format("at cs{}, {} replicas so far", server, replicas.size())));
      } while (request.after() != 0);
    }
    return Status::Ok();
  };
  for (const uint32_t server : servers) {
    const Status asked = ask(server);
    if (asked.code() == StatusCode::kInterrupted || asked.code() == StatusCode::kNotPermitted) return asked;
    context.Report(asked);
  }
  return replicas;
}

// "12 replicas (3.0 MiB)"
std::string CountInState(const SetAside& replicas, const std::string& state) {
  uint64_t count = 0;
  uint64_t bytes = 0;
  for (const auto& replica : replicas) {
    if (replica.state() != state) continue;
    ++count;
    bytes += replica.length();
  }
  return fmt::format("{} replicas ({})", count, HumanBytes(bytes));
}

Status PrintSetAside(Context& context, const SetAside& replicas, const std::string& text) {
  nlohmann::json list = nlohmann::json::array();
  for (const auto& replica : replicas) {
    if (context.json) list.push_back(ToJson(replica));
    if (replica.error().empty()) continue;
    context.FailWith(kExitFailure, fmt::format("cs{}: chunk {}: {}", replica.server(), replica.chunk(),
                                               Printable(replica.error())));
  }
  *context.out << (context.json ? JsonText(list) : text) << std::endl;
  return Status::Ok();
}

std::string FileOfSetAside(const proto::QuarantinedReplica& replica) {
  if (!replica.path().empty()) return Printable(replica.path());
  return replica.origin().empty()
             ? "-"
             : fmt::format("(was chunk {} of {})", replica.origin_index(), Printable(replica.origin()));
}

Status ExportQuarantine(Context& context, const QuarantineOptions& options) {
  if (std::error_code error; std::filesystem::exists(std::filesystem::symlink_status(options.file, error)))
    return {StatusCode::kAlreadyExists, Printable(options.file) + " exists: name a new file"};
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  AdminClient admin(context, masters);
  CAIRN_ASSIGN_OR_RETURN(const std::vector<uint32_t> servers, ChosenServers(admin, options));
  CAIRN_ASSIGN_OR_RETURN(const std::string bytes,
                         ReadSetAsideChunk(context, admin, servers, ChunkId(options.chunk)));
  CAIRN_RETURN_IF_ERROR(ReplaceFile(options.file, bytes));
  *context.out << (context.json ? JsonText({{"file", options.file}, {"bytes", bytes.size()}})
                                : "wrote " + HumanBytes(bytes.size()) + " to " + Printable(options.file))
               << '\n';
  return Status::Ok();
}

Status ListQuarantine(Context& context, const QuarantineOptions& options) {
  CAIRN_ASSIGN_OR_RETURN(
      const auto replicas,
      OnEveryServer(context, options, {proto::QUARANTINE_LIST_HELD, proto::QUARANTINE_LIST}));
  constexpr const char* kRow = "{:<7} {:>17} {:>10}  {:<12} {:<20} {}\n";
  std::string text =
      replicas.empty() ? "" : fmt::format(kRow, "SERVER", "CHUNK", "SIZE", "STATE", "ERASED", "FILE");
  for (const auto& replica : replicas) {
    const auto erased = static_cast<int64_t>(replica.erased_unix_seconds());
    text +=
        fmt::format(kRow, ToString(ServerId(replica.server())), replica.chunk(), HumanBytes(replica.length()),
                    replica.state(), erased == 0 ? "after approval" : IsoTime({.seconds = erased}),
                    FileOfSetAside(replica) + (IsFragment(ChunkId(replica.chunk())) ? " (a fragment)" : ""));
  }
  text += fmt::format("{} in quarantine; {} held until `cairn quarantine approve`",
                      CountInState(replicas, "quarantined"), CountInState(replicas, "held"));
  return PrintSetAside(context, replicas, text);
}

Status RestoreQuarantine(Context& context, const QuarantineOptions& options) {
  const auto action = options.all ? proto::QUARANTINE_RESTORE_ALL : proto::QUARANTINE_RESTORE;
  CAIRN_ASSIGN_OR_RETURN(const auto replicas, OnEveryServer(context, options, {action}));
  return PrintSetAside(context, replicas,
                       fmt::format("{} restored; {} stay in quarantine", CountInState(replicas, "restored"),
                                   CountInState(replicas, "quarantined")));
}

Status ApproveQuarantine(Context& context, const QuarantineOptions& options) {
  if (!options.yes) {
    CAIRN_ASSIGN_OR_RETURN(const auto held, OnEveryServer(context, options, {proto::QUARANTINE_LIST_HELD}));
    if (held.empty()) return PrintSetAside(context, held, "No replicas are held");
    CAIRN_RETURN_IF_ERROR(
        Confirm(context, CountInState(held, "held") +
                             " belong to no file that this master knows. They go into quarantine and are "
                             "erased when it ends. Do not go on if newer metadata may still be found."));
  }
  CAIRN_ASSIGN_OR_RETURN(const auto replicas, OnEveryServer(context, options, {proto::QUARANTINE_APPROVE}));
  return PrintSetAside(context, replicas, CountInState(replicas, "approved") + " go into quarantine");
}

}  // namespace

void RegisterQuarantineCommands(CLI::App& app, Context& context) {
  CLI::App* quarantine =
      app.add_subcommand("quarantine", "Replicas that were set aside because they belong to no file");
  quarantine->require_subcommand(1);
  auto options = std::make_shared<QuarantineOptions>();
  const auto add = [&](const char* name, const char* help,
                       Status (*run)(Context&, const QuarantineOptions&)) {
    CLI::App* command = quarantine->add_subcommand(name, help);
    command->add_option("--server", options->server, "Only on this chunkserver");
    command->add_flag("--json", context.json, "Print JSON");
    command->callback([&context, options, run] { context.Report(run(context, *options)); });
    return command;
  };
  add("list", "What is in quarantine, and what is held for approval", ListQuarantine);
  add("restore", "Bring back the replicas in quarantine that belong to a file", RestoreQuarantine)
      ->add_flag("--all", options->all, "Also those of no file; they are then held");
  add("approve", "Let the held replicas go into quarantine, to be erased when it ends", ApproveQuarantine)
      ->add_flag("--yes", options->yes, "Do not ask");
  CLI::App* save = add("export", "Save a chunk in a local file, from its newest replica or its fragments",
                       ExportQuarantine);
  save->add_option("chunk", options->chunk, "As `list` shows it")->required();
  save->add_option("file", options->file, "A new file")->required();
}

}  // namespace cairn::cli
