// console login.
#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>
#include <ostream>

#include "cli/admin/admin.h"
#include "cli/admin/admin_client.h"
#include "cli/core/config.h"
#include "cli/core/json_text.h"

namespace cairn::cli {
namespace {

Status PrintLoginCode(Context& context) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  AdminClient admin(context, masters);
  CAIRN_ASSIGN_OR_RETURN(const auto login, admin.ConsoleLogin());
  if (context.json) {
    *context.out << JsonText({{"code", login.code()}, {"valid_seconds", login.valid_seconds()}}) << '\n';
    return Status::Ok();
  }
  *context.out << login.code() << '\n';
  *context.err << "Enter this code under \"Log in\" in the console. It works once, within "
               << login.valid_seconds() / 60 << " minutes.\n";
  return Status::Ok();
}

}  // namespace

void RegisterConsoleCommand(CLI::App& app, Context& context) {
  CLI::App* console = app.add_subcommand("console", "The web console");
  console->require_subcommand(1);
  CLI::App* login =
      console->add_subcommand("login", "Print a one-time code that logs you in with your own rights");
  login->add_flag("--json", context.json, "Print JSON");
  login->callback([&context] { context.Report(PrintLoginCode(context)); });
}

}  // namespace cairn::cli
