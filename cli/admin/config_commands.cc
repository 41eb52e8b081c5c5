// config show, set and unset.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <ostream>
#include <string>
#include <string_view>
#include <vector>

#include "cli/admin/admin.h"
#include "cli/admin/inspection.h"
#include "cli/core/config.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "common/escape.h"
#include "common/input_text.h"
#include "common/settings/settings.h"
#include "common/terminal.h"

namespace cairn::cli {
namespace {

struct ConfigOperands {
  std::string name;
  std::optional<std::string> value;
  bool all = false;
};

// Processes that agree share a row.
struct ConfigRow {
  auto operator<=>(const ConfigRow&) const = default;

  bool chunkserver = false;
  std::string name, value, source;
};
using ConfigRows = std::map<ConfigRow, std::vector<std::string>>;

void PrintConfigRows(Context& context, const ConfigRows& rows, const std::vector<InspectedProcess>& all,
                     const proto::ClusterSettings& settings) {
  nlohmann::json listed = nlohmann::json::array();
  constexpr std::string_view kLine = "{:<25} {:<14} {:<16} {}\n";
  if (!context.json) *context.out << fmt::format(kLine, "SETTING", "VALUE", "ON", "FROM");
  for (const auto& [row, processes] : rows) {
    listed.push_back(
        {{"name", row.name}, {"value", row.value}, {"source", row.source}, {"processes", processes}});
    std::string source = row.source;
    for (const auto& entry : settings.entries()) {
      if (entry.name() != row.name || row.source != "cluster") continue;
      listed.back().update({{"by", entry.by()}, {"unix_seconds", entry.unix_seconds()}});
      source += fmt::format(" (by {}, {})", entry.by(), IsoTime({entry.unix_seconds(), 0}));
    }
    std::string where = row.chunkserver ? "chunkservers" : "masters";
    if (std::ssize(processes) != std::ranges::count(all, !row.chunkserver, &InspectedProcess::master))
      where = fmt::format("{}", fmt::join(processes, ","));
    if (!context.json)
      *context.out << fmt::format(kLine, row.name, row.value.empty() ? "-" : row.value, where, source);
  }
  AddDecodedNames(listed);
  if (context.json) *context.out << JsonText({{"settings", listed}}) << '\n';
}

Status ShowConfig(Context& context, const ConfigOperands& operands) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  AdminClient admin(context, masters);
  CAIRN_ASSIGN_OR_RETURN(const proto::SettingsResponse stored, admin.Settings({}));
  const std::vector<InspectedProcess> all = InspectCluster(admin, {});
  ConfigRows rows;
  std::vector<std::string> names;
  for (const InspectedProcess& process : all) {
    if (!process.answer.ok()) {
      WarnTo(*context.err, "cairn")(process.name + " is left out: " + process.answer.status().message());
      continue;
    }
    for (const auto& flag : process.answer->report().flags()) {
      names.push_back(flag.name());
      if (operands.name.empty() ? operands.all || FindSetting(flag.name()).ok()
                                : CanonicalKey(flag.name()) == CanonicalKey(operands.name))
        rows[{!process.master, flag.name(), flag.value(), flag.source()}].push_back(process.name);
    }
  }
  if (rows.empty() && !operands.name.empty())
    return {StatusCode::kInvalidArgument,
            "no server has the setting " + QuoteInput(operands.name) + DidYouMean(operands.name, names)};
  PrintConfigRows(context, rows, all, stored.settings());
  return Status::Ok();
}

Status ChangeConfig(Context& context, const ConfigOperands& operands) {
  if (operands.name.empty()) return FindSetting("").status();
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  proto::SettingsRequest request;
  request.set_name(EscapeInvalidUtf8(operands.name));
  if (operands.value) request.set_value(EscapeInvalidUtf8(*operands.value));
  request.set_operator_(UserName(getuid()));
  CAIRN_ASSIGN_OR_RETURN(const auto response, AdminClient(context, masters).Settings(request));
  *context.out << response.outcome() << '\n';
  return Status::Ok();
}

}  // namespace

void RegisterConfigCommands(CLI::App& app, Context& context) {
  CLI::App* group = app.add_subcommand("config", "Show and change rates and limits while the cluster runs");
  group->require_subcommand(1);
  auto operands = std::make_shared<ConfigOperands>();
  CLI::App* show = group->add_subcommand("show", "What is in force on each server, and where it came from");
  show->add_option("name", operands->name, "Only this setting or flag");
  show->add_flag("--all", operands->all, "Also the flags that need a restart");
  show->add_flag("--json", context.json, "Print JSON");
  show->callback([&context, operands] { context.Report(ShowConfig(context, *operands)); });
  CLI::App* set = group->add_subcommand("set", "Override a flag on all servers, until `config unset`");
  CLI::App* unset = group->add_subcommand("unset", "Let each server follow its own flag again");
  for (CLI::App* command : {set, unset}) {
    command->add_option("name", operands->name, "As `config show` lists it")->required();
    command->callback([&context, operands] { context.Report(ChangeConfig(context, *operands)); });
  }
  set->add_option_function<std::string>(
         "value", [operands](const std::string& text) { operands->value = text; },
         "With its unit, such as 50MiB/s or 10min")
      ->required();
}

}  // namespace cairn::cli
