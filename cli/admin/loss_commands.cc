// loss list, loss accept, loss dismiss.
#include <fmt/format.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <future>
#include <memory>
#include <set>

#include "cli/admin/admin_client.h"
#include "cli/admin/progress_lines.h"
#include "cli/admin/recovery_commands.h"
#include "cli/admin/rolled_back_files.h"
#include "cli/admin/status_text.h"
#include "cli/admin/target.h"
#include "cli/core/config.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "common/escape.h"
#include "common/replication/loss_advice.h"
#include "common/snapshot_inodes.h"

namespace cairn::cli {
namespace {

constexpr size_t kAcceptsAtATime = 32;
constexpr char kNothingLost[] = "No data is lost";

struct LossSelection {
  std::vector<std::string> paths;
  bool all = false;
  std::string reason;
  bool yes = false;
  bool rolled_back = false;
};

struct FoundLosses {
  std::vector<std::string> masters;
  std::vector<proto::LostRange> ranges;  // by path and offset
  std::string incomplete;                // why there may be more
};

Result<FoundLosses> FindLosses(Context& context, std::vector<std::string> paths) {
  if (paths.empty()) paths.emplace_back("cairn:/");
  FoundLosses found;
  std::set<std::pair<uint64_t, uint64_t>> seen;
  ProgressLines progress(context);
  uint64_t checked = 0;
  for (const std::string& path : paths) {
    if (path.empty()) return Status(StatusCode::kInvalidArgument, "a path is empty");
    CAIRN_ASSIGN_OR_RETURN(const Location location, ParseTarget(path));
    CAIRN_ASSIGN_OR_RETURN(const auto masters, MastersOf(context, location));
    if (!found.masters.empty() && masters != found.masters)
      return Status(StatusCode::kInvalidArgument,
                    "the paths name different clusters; give those of one at a time");
    found.masters = masters;
    AdminClient admin(context, masters);
    proto::LossesRequest request;
    request.set_path(location.path);
    do {
      CAIRN_ASSIGN_OR_RETURN(const auto page, admin.Losses(request));
      for (const proto::LostRange& range : page.ranges()) {
        if (seen.emplace(range.chunk(), range.inode()).second) found.ranges.push_back(range);
      }
      if (!page.incomplete().empty()) found.incomplete = page.incomplete();
      request.set_after(page.next());
      checked += page.chunks_checked();
      CAIRN_RETURN_IF_ERROR(progress.Tell(fmt::format("{} chunks checked", checked)));
    } while (request.after() != 0);
  }
  if (!found.incomplete.empty())
    *context.err << "cairn: warning: the list may grow, because " << found.incomplete << std::endl;
  std::sort(found.ranges.begin(), found.ranges.end(), [](const auto& a, const auto& b) {
    return a.path() != b.path() ? a.path() < b.path() : a.offset() < b.offset();
  });
  return found;
}

std::string AdviceText(Context& context, const std::vector<std::string>& masters) {
  const auto status = AdminClient(context, masters).ClusterStatus();
  replication::AbsentServers absent;
  if (status.ok()) {
    for (const proto::ServerStatus& server : status->servers()) absent.Add(server);
    if (absent.empty())
      return "No server or disk is missing. Unless a line above advises otherwise, what is left is `cairn "
             "loss "
             "accept`, which cannot be undone.";
  }
  std::string text = "Go in this order:";
  int number = 0;
  for (const std::string& step :
       status.ok() ? replication::LossAdvice(absent) : replication::GeneralLossAdvice())
    text += fmt::format("\n  {}. {}", ++number, step);
  return text;
}

std::string LossesText(Context& context, const FoundLosses& found) {
  std::string text;
  std::set<uint64_t> files;
  std::set<uint64_t> chunks;
  uint64_t bytes = 0;
  for (const proto::LostRange& range : found.ranges) {
    if (files.insert(range.inode()).second) text += Printable(range.path()) + "\n";
    text += fmt::format("  {} bytes at offset {}: {}\n",
                        range.length() == 0 ? "an unknown number of" : std::to_string(range.length()),
                        range.offset(), Printable(range.reason()));
    if (chunks.insert(range.chunk()).second) bytes += range.length();
  }
  if (IsSnapshotInode(InodeId(*files.rbegin())))
    text += "If a metadata restore brought back removed snapshots, run `cairn snapshot remove` again.\n";
  return text +
         fmt::format("{} files have {} chunks ({}) that cannot be repaired from the servers that are up.\n",
                     files.size(), chunks.size(), HumanBytes(bytes)) +
         AdviceText(context, found.masters);
}

Status ListRolledBack(Context& context, const LossSelection& options) {
  CAIRN_ASSIGN_OR_RETURN(const auto found,
                         RolledBackFiles::Fetch(context, options.paths, RolledBackFiles::Action::kList));
  if (context.json) {
    *context.out << JsonText({{"rolled_back", found.Json()}, {"searching", found.searching}}) << std::endl;
  } else {
    const std::string text = found.Text();
    *context.out << (text.empty() ? "No file is listed as rolled back\n" : text) << std::flush;
  }
  if (!found.files.empty() || found.searching) context.exit_code = kExitMismatch;
  return Status::Ok();
}

// Scripts pass the array to `loss accept` and act on the exit code, so rolled-back files are in neither.
Status ListLosses(Context& context, const LossSelection& options) {
  if (options.rolled_back) return ListRolledBack(context, options);
  CAIRN_ASSIGN_OR_RETURN(const auto found, FindLosses(context, options.paths));
  nlohmann::json list = nlohmann::json::array();
  for (const proto::LostRange& range : found.ranges) list.push_back(ToJson(range));
  CAIRN_ASSIGN_OR_RETURN(
      const auto rolled_back,
      RolledBackFiles::Fetch(context, options.paths, RolledBackFiles::Action::kListIfKept));
  if (context.json) {
    *context.out << JsonText(list) << std::endl;
    if (!rolled_back.files.empty())
      *context.err << "cairn: warning: a power cut or a mount's lost queue has rolled files back; add "
                      "--rolled-back to list them"
                   << std::endl;
  } else if (found.ranges.empty()) {
    const std::string text = rolled_back.Text();
    const std::string none = found.incomplete.empty() ? kNothingLost : "no loss is known yet";
    *context.out << (text.empty() ? none + "\n" : text) << std::flush;
  } else {
    *context.out << LossesText(context, found) << (rolled_back.files.empty() ? "\n" : "\n\n")
                 << rolled_back.Text() << std::flush;
  }
  if (!found.ranges.empty()) context.exit_code = kExitMismatch;
  return Status::Ok();
}

Status CheckLossSelection(const LossSelection& options) {
  if (options.all == options.paths.empty()) return Status::Ok();
  return {StatusCode::kInvalidArgument, "name the files or directories, or give --all, but not both"};
}

Status DismissRolledBack(Context& context, const LossSelection& options) {
  CAIRN_RETURN_IF_ERROR(CheckLossSelection(options));
  CAIRN_ASSIGN_OR_RETURN(const auto gone,
                         RolledBackFiles::Fetch(context, options.paths, RolledBackFiles::Action::kDismiss));
  if (context.json) {
    *context.out << JsonText({{"dismissed", gone.Json()}, {"searching", gone.searching}}) << std::endl;
  } else {
    *context.out << fmt::format("{} file{} taken off the list\n", gone.files.size(),
                                gone.files.size() == 1 ? "" : "s")
                 << RolledBackFiles{.searching = gone.searching}.Text() << std::flush;
  }
  return Status::Ok();
}

Status AcceptLosses(Context& context, const LossSelection& options) {
  CAIRN_RETURN_IF_ERROR(CheckLossSelection(options));
  if (options.reason.empty()) return {StatusCode::kInvalidArgument, "--reason must not be empty"};
  CAIRN_ASSIGN_OR_RETURN(auto found, FindLosses(context, options.paths));
  if (!options.yes && !found.ranges.empty()) {
    CAIRN_RETURN_IF_ERROR(
        Confirm(context, LossesText(context, found) +
                             "\nEach chunk goes on from the best copy that is left, or reads "
                             "as zeros. This cannot be undone, even if a server comes back."));
  }
  std::set<uint64_t> chunks;  // a shared one is accepted once
  std::erase_if(found.ranges, [&](const auto& range) { return !chunks.insert(range.chunk()).second; });
  AdminClient admin(context, found.masters);
  proto::AcceptLossRequest request;
  request.set_reason(EncodeName(options.reason));
  request.set_operator_(UserName(getuid()));
  request.set_only_if_lost(true);
  ProgressLines progress(context);
  nlohmann::json list = nlohmann::json::array();
  for (size_t done = 0; done < found.ranges.size();) {
    std::vector<std::future<Result<proto::AcceptLossResponse>>> calls;
    for (size_t i = done; i < std::min(done + kAcceptsAtATime, found.ranges.size()); ++i) {
      request.set_chunk(found.ranges[i].chunk());
      calls.push_back(
          std::async(std::launch::async, [&admin, request] { return admin.AcceptLoss(request); }));
    }
    for (auto& call : calls) {
      const proto::LostRange& range = found.ranges[done++];
      const auto response = call.get();
      if (response.code() == StatusCode::kNotPermitted) return response.status();
      const std::string where = fmt::format("{} at offset {}", Printable(range.path()), range.offset());
      if (!response.ok()) {
        context.Fail(response.status().WithContext(where));
      } else if (context.json) {
        list.emplace_back(ToJson(range))["outcome"] = response->outcome();
      } else {
        *context.out << where << ": " << Printable(response->outcome()) << std::endl;
      }
    }
    CAIRN_RETURN_IF_ERROR(progress.Tell(fmt::format("{} of {} chunks done", done, found.ranges.size())));
  }
  if (context.json || found.ranges.empty())
    *context.out << (context.json ? JsonText(list) : kNothingLost) << std::endl;
  return Status::Ok();
}

}  // namespace

void RegisterLossCommands(CLI::App& app, Context& context) {
  CLI::App* loss =
      app.add_subcommand("loss", "Files with data that repair cannot bring back, or that a power cut took");
  loss->require_subcommand(1);
  auto options = std::make_shared<LossSelection>();
  CLI::App* list =
      loss->add_subcommand("list", "The files and byte ranges; exits with 6 if some cannot be repaired");
  list->add_flag(
      "--rolled-back", options->rolled_back,
      "Only the files that lost unsynced writes in a power cut; exits with 6 unless there are none");
  list->callback([&context, options] { context.Report(ListLosses(context, *options)); });
  CLI::App* accept = loss->add_subcommand(
      "accept", "Give those ranges up and keep the rest of each file; audited, not undoable");
  accept->add_flag("--all", options->all, "Every file of the cluster");
  accept->add_option("--reason", options->reason, "Why; kept in the event log")->required();
  accept->add_flag("--yes", options->yes, "Do not ask");
  accept->callback([&context, options] { context.Report(AcceptLosses(context, *options)); });
  CLI::App* dismiss =
      loss->add_subcommand("dismiss", "Take rolled-back files off the list; they stay as they are");
  dismiss->add_flag("--all", options->all, "Every file of the cluster");
  dismiss->callback([&context, options] { context.Report(DismissRolledBack(context, *options)); });
  for (CLI::App* command : {list, accept, dismiss}) {
    command->add_option("paths", options->paths,
                        "Files or directories: /PATH, cairn://HOST/PATH, or below a mount");
    command->add_flag("--json", context.json, "Print JSON");
  }
}

}  // namespace cairn::cli
