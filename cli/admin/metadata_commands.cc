// feature-level, master changes.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <map>
#include <memory>

#include "cli/admin/admin_client.h"
#include "cli/admin/progress_lines.h"
#include "cli/admin/recovery_commands.h"
#include "cli/admin/status_text.h"
#include "cli/core/config.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"

namespace cairn::cli {
namespace {

Status RunFeatureLevel(Context& context, proto::FeatureLevelRequest request) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  AdminClient admin(context, masters);
  request.set_operator_(UserName(getuid()));
  CAIRN_ASSIGN_OR_RETURN(const auto response, admin.FeatureLevel(request));
  if (context.json) {
    *context.out << JsonText(ToJson(response)) << std::endl;
    return Status::Ok();
  }
  *context.out << fmt::format("Feature level {}; the master supports up to {}\n", response.feature_level(),
                              response.max_feature_level());
  for (const std::string& blocker : response.blockers()) *context.out << "  " << Printable(blocker) << "\n";
  if (response.feature_level() < response.max_feature_level() && response.blockers().empty()) {
    *context.out
        << "`cairn feature-level raise` turns the new features on; there is no rollback after that\n";
  }
  *context.out << std::flush;
  return Status::Ok();
}

void PrintChangedFiles(std::ostream& out, const proto::RestoreChangesResponse& all) {
  std::map<std::string, std::string> legend;
  for (const proto::ChangedFile& file : all.files()) {
    out << fmt::format("{:<10} {}\n", file.change(), Printable(file.path()));
    legend[file.change()] = file.detail();
  }
  out << fmt::format("{} files changed or may have changed since the backup\n", all.files_size());
  for (const auto& [change, detail] : legend) out << fmt::format("  {}: {}\n", change, detail);
  out << "Not listed: below feature level 7, overwrites are undone where the first snapshot or clone came "
         "after the backup\n"
         "Repeat any `cairn snapshot hold` made since the backup; `cairn events` tells of later snapshot "
         "restores\n";
  if (!all.not_reported().empty()) {
    out << fmt::format("The list may grow: {} did not report yet\n", fmt::join(all.not_reported(), ", "));
  } else if (!all.files().empty()) {
    out << "Check these files, then run `cairn master changes --dismiss`\n";
  }
}

Status RunRestoreChanges(Context& context, proto::RestoreChangesRequest request) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  AdminClient admin(context, masters);
  request.set_operator_(UserName(getuid()));
  proto::RestoreChangesResponse all;
  ProgressLines progress(context);
  do {
    CAIRN_ASSIGN_OR_RETURN(const auto page, admin.RestoreChanges(request));
    all.clear_not_reported();
    all.MergeFrom(page);
    request.set_after(page.next());
    CAIRN_RETURN_IF_ERROR(progress.Tell(fmt::format("{} files so far", all.files_size())));
  } while (request.after() != 0);
  if (context.json) {
    nlohmann::json json = ToJson(all);
    json.erase("next");
    *context.out << JsonText(json) << "\n";
  } else if (!all.restored()) {
    *context.out << "There is no list: no backup was restored, or its list was dismissed\n";
  } else if (request.dismiss()) {
    *context.out << "The list is dismissed\n";
  } else {
    PrintChangedFiles(*context.out, all);
  }
  *context.out << std::flush;
  return Status::Ok();
}

}  // namespace

void RegisterMetadataCommands(CLI::App& app, CLI::App& master, Context& context) {
  CLI::App* level = app.add_subcommand("feature-level", "Show or raise the cluster's feature level");
  level->require_subcommand(0, 1);
  level->add_flag("--json", context.json, "Print JSON");
  CLI::App* raise =
      level->add_subcommand("raise", "Turn on this release's features; older servers cannot run afterwards");
  level->callback([&context, raise] {
    proto::FeatureLevelRequest request;
    request.set_raise(raise->parsed());
    context.Report(RunFeatureLevel(context, request));
  });

  CLI::App* changes =
      master.add_subcommand("changes", "After a restore: the files that changed since the backup");
  auto dismiss = std::make_shared<bool>(false);
  changes->add_flag("--dismiss", *dismiss, "Forget the list and end its warning");
  changes->add_flag("--json", context.json, "Print JSON");
  changes->callback([&context, dismiss] {
    proto::RestoreChangesRequest request;
    request.set_dismiss(*dismiss);
    context.Report(RunRestoreChanges(context, request));
  });
}

}  // namespace cairn::cli
