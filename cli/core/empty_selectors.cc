#include "cli/core/empty_selectors.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/flag_values.h"
#include "common/input_text.h"

namespace cairn::cli {
namespace {

// Besides --master and --dir, which every command has.
constexpr std::pair<std::string_view, std::string_view> kCommandSelectors[] = {
    {"cairn up", "--only"},
    {"cairn down", "--only"},
    {"cairn trash purge", "--older-than"},
    {"cairn trash restore", "--to"},
    {"cairn undelete", "--to"},
    {"cairn quarantine approve", "--server"},
    {"cairn quarantine restore", "--server"},
    {"cairn master restore", "--data"},
    {"cairn lock break", "--session"},
    {"cairn lock break", "--owner"},
    {"cairn rebalance apply", "--plan"},
    {"cairn rebalance apply", "--path"},
    {"cairn rebalance apply", "--class"},
};

bool SelectsCluster(std::string_view flag) { return flag == "--master" || flag == "--dir"; }

void CollectSelectors(CLI::App& command, const std::string& path, std::vector<CLI::Option*>& selectors) {
  for (CLI::Option* option : command.get_options()) {
    const std::string flag = option->get_name();
    const auto is_this = [&](const auto& row) { return row.first == path && row.second == flag; };
    if (SelectsCluster(flag) || std::ranges::any_of(kCommandSelectors, is_this)) selectors.push_back(option);
  }
  for (CLI::App* below : command.get_subcommands({}))
    CollectSelectors(*below, path + " " + below->get_name(), selectors);
}

bool DestroysUnnamedData(const NamedCommand& named, const std::string& empty_flag, const Context& context) {
  const auto given = [&](const char* flag) {
    const CLI::Option* option = named.command->get_option_no_throw(flag);
    return option != nullptr && !option->empty() && !option->results().back().empty();
  };
  // These two act on a local directory, whatever --master says.
  const bool default_directory = empty_flag != "--master" && context.directory.empty();
  if (named.path == "cairn down") return given("--purge") && (empty_flag == "--only" || default_directory);
  if (named.path == "cairn master restore") return !given("--data") && default_directory;

  const bool default_cluster =
      SelectsCluster(empty_flag) && context.master.empty() && context.directory.empty();
  if (named.path == "cairn trash purge")
    return default_cluster || (empty_flag == "--older-than" && given("--all"));
  if (named.path == "cairn quarantine approve") return default_cluster || empty_flag == "--server";
  return named.path == "cairn loss accept" && given("--all") && default_cluster;
}

}  // namespace

void GuardEmptySelectors(CLI::App& app, const NamedCommand& named, Context& context) {
  static constexpr char kRefusal[] = "needs a value; give one, or leave the option out";
  std::vector<CLI::Option*> selectors;
  CollectSelectors(app, app.get_name(), selectors);
  const auto refuse_mark = [](std::string value) {  // the transform that was added last runs first
    if (value == kEmptyValueMark) throw CLI::ValidationError(kRefusal);
    return value;
  };
  for (CLI::Option* option : selectors) option->transform(refuse_mark);
  // An empty value clears a key of the policy, which may end the trash or drop replicas.
  for (CLI::Option* option : app.get_subcommand("policy")->get_subcommand("set")->get_options())
    option->transform(refuse_mark);
  app.parse_complete_callback([selectors, named, &context] {
    for (const CLI::Option* option : selectors) {
      if (option->empty() || !option->results().back().empty()) continue;
      const std::string flag = option->get_name();
      if (DestroysUnnamedData(named, flag, context)) throw CLI::ValidationError(flag, kRefusal);
      WarnTo (*context.err)(flag + " is empty and is ignored");
    }
  });
}

}  // namespace cairn::cli
