// loss list, loss accept.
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
#include "cli/admin/status_text.h"
#include "cli/admin/target.h"
#include "cli/core/config.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "common/escape.h"
#include "common/snapshot_inodes.h"

namespace cairn::cli {
namespace {

constexpr size_t kAcceptsAtATime = 32;

struct LossSelection {
  std::vector<std::string> paths;
  bool all = false;
  std::string reason;
  bool yes = false;
};

struct FoundLosses {
  std::vector<std::string> masters;
  std::vector<proto::LostRange> ranges;  // by path and offset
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
      request.set_after(page.next());
      checked += page.chunks_checked();
      CAIRN_RETURN_IF_ERROR(progress.Tell(fmt::format("{} chunks checked", checked)));
    } while (request.after() != 0);
  }
  std::sort(found.ranges.begin(), found.ranges.end(), [](const auto& a, const auto& b) {
    return a.path() != b.path() ? a.path() < b.path() : a.offset() < b.offset();
  });
  return found;
}

std::string LossesText(const std::vector<proto::LostRange>& ranges) {
  std::string text;
  std::set<uint64_t> files;
  std::set<uint64_t> chunks;
  uint64_t bytes = 0;
  for (const proto::LostRange& range : ranges) {
    if (files.insert(range.inode()).second) text += Printable(range.path()) + "\n";
    text += fmt::format("  {} bytes at offset {}: {}\n",
                        range.length() == 0 ? "an unknown number of" : std::to_string(range.length()),
                        range.offset(), Printable(range.reason()));
    if (chunks.insert(range.chunk()).second) bytes += range.length();
  }
  if (ranges.empty()) return "No data is lost";
  if (IsSnapshotInode(InodeId(*files.rbegin())))
    text += "If a metadata restore brought back removed snapshots, run `cairn snapshot remove` again.\n";
  return text + fmt::format(
                    "{} files have {} chunks ({}) that cannot be repaired from the servers that are "
                    "up.\nStart any missing servers, or use `cairn loss accept` if they are gone for good",
                    files.size(), chunks.size(), HumanBytes(bytes));
}

Status ListLosses(Context& context, const LossSelection& options) {
  CAIRN_ASSIGN_OR_RETURN(const auto found, FindLosses(context, options.paths));
  nlohmann::json list = nlohmann::json::array();
  for (const proto::LostRange& range : found.ranges) list.push_back(ToJson(range));
  *context.out << (context.json ? JsonText(list) : LossesText(found.ranges)) << std::endl;
  if (!found.ranges.empty()) context.exit_code = kExitMismatch;
  return Status::Ok();
}

Status AcceptLosses(Context& context, const LossSelection& options) {
  if (options.all != options.paths.empty())
    return {StatusCode::kInvalidArgument, "name the files or directories, or give --all, but not both"};
  if (options.reason.empty()) return {StatusCode::kInvalidArgument, "--reason must not be empty"};
  CAIRN_ASSIGN_OR_RETURN(auto found, FindLosses(context, options.paths));
  if (!options.yes && !found.ranges.empty()) {
    CAIRN_RETURN_IF_ERROR(Confirm(context, LossesText(found.ranges) +
                                               ".\nEach goes on from the best copy that is left, or reads as "
                                               "zeros. This cannot be undone, even if a server comes back."));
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
    *context.out << (context.json ? JsonText(list) : LossesText({})) << std::endl;
  return Status::Ok();
}

}  // namespace

void RegisterLossCommands(CLI::App& app, Context& context) {
  CLI::App* loss = app.add_subcommand("loss", "Files with data that repair cannot bring back");
  loss->require_subcommand(1);
  auto options = std::make_shared<LossSelection>();
  CLI::App* list = loss->add_subcommand("list", "The files and byte ranges; exits with 6 if there are any");
  list->callback([&context, options] { context.Report(ListLosses(context, *options)); });
  CLI::App* accept = loss->add_subcommand(
      "accept", "Give those ranges up and keep the rest of each file; audited, not undoable");
  accept->add_flag("--all", options->all, "Every file of the cluster");
  accept->add_option("--reason", options->reason, "Why; kept in the event log")->required();
  accept->add_flag("--yes", options->yes, "Do not ask");
  accept->callback([&context, options] { context.Report(AcceptLosses(context, *options)); });
  for (CLI::App* command : {list, accept}) {
    command->add_option("paths", options->paths,
                        "Files or directories: /PATH, cairn://HOST/PATH, or below a mount");
    command->add_flag("--json", context.json, "For programs");
  }
}

}  // namespace cairn::cli
