#include "cli/core/app.h"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdlib>
#include <ostream>
#include <sstream>

#include "cli/core/command_groups.h"
#include "cli/core/command_names.h"
#include "cli/core/config.h"
#include "cli/core/empty_selectors.h"
#include "cli/core/find_expression.h"
#include "common/command_pages.h"
#include "common/escape.h"
#include "common/flag_values.h"
#include "common/input_text.h"
#include "common/version/flag.h"

namespace cairn::cli {
namespace {

constexpr char kFooter[] =
    R"(Paths of the cluster: cairn://host:port/path, or cairn:/path and /path in the default cluster (cp needs
cairn: for the cluster's side). The default cluster is, in this order: --master, --dir, CAIRN_MASTER, --identity, `master = host:port` in
~/.config/cairn/config or /etc/cairn/cairn.conf, the local cluster started by `cairn up`, the cluster that was joined.

Exit codes: 0 done, 1 failed (also in part), 2 wrong usage, 3 cluster or quorum not reachable, 4 another cluster, server or
version, 5 something is in use, 6 a comparison or check found differences, 7 a precondition does not hold, 8 the outcome is
unknown, 9 a cursor has expired, 10 the record file is sealed, 130 interrupted.)";

// The parser takes an argument in square brackets for a list: it would copy 1999 for [1999]. With this in front it does not, and every
// option takes it off again.
constexpr char kNoList = '\x01';

// The same mark keeps the parser from reading find's -name as the flags -n -a -m -e, and the mode in `chmod -x` as a flag.
std::vector<std::string> WithoutLists(const NamedCommand& named, std::vector<std::string> words) {
  const size_t expression_start = named.path == "cairn find" ? named.end : words.size();
  bool is_value = false;
  for (size_t i = 0; i < words.size(); ++i) {
    std::string& word = words[i];
    const bool is_primary = i >= expression_start && !is_value && word.starts_with('-') && !word.starts_with("--") && word != "-h";
    const bool is_mode = named.path == "cairn chmod" && word.starts_with('-') && word.find_first_of("rwxXst") == 1;
    const bool mark = is_mode || is_primary || is_value || word.starts_with('[') || word.starts_with(kNoList);
    is_value = is_primary && FindWordTakesValue(word);
    if (mark) word.insert(word.begin(), kNoList);
  }
  MarkEmptyValues(*named.command, words);
  std::ranges::reverse(words);  // the parser wants the last one first
  return words;
}

void TakeAsGiven(CLI::App& app) {
  for (CLI::Option* option : app.get_options())
    option->transform([](const std::string& value) { return value.starts_with(kNoList) ? value.substr(1) : value; });
  for (CLI::App* command : app.get_subcommands({})) TakeAsGiven(*command);
}

// The parser only says "Could not convert: --NAME = VALUE".
std::string DescribeParseError(const CLI::App& command, const std::string& message) {
  for (const CLI::Option* option : command.get_options()) {
    const std::string name = option->get_name();
    if (option->empty() || !message.starts_with("Could not convert: " + name + " = ")) continue;
    const std::string value = QuoteInput(option->results().back());
    return option->get_expected_min() == 0 ? name + " is a switch; write it without " + value
                                           : name + ": " + value + " is not a number that it takes";
  }
  return DescribeRangeError(message);
}

// HOST:PID:cairn-snapshot-send. Without the operands, since other users see the name.
void NameSessionsAfter(std::string command, Context& context) {
  std::ranges::replace(command, ' ', '-');
  context.connect = [connect = context.connect, command](client::ClientOptions options) {
    char host[256] = "unknown";
    gethostname(host, sizeof(host) - 1);
    if (options.name.empty()) options.name = std::string(host) + ":" + std::to_string(getpid()) + ":" + command;
    return connect(options);
  };
}

}  // namespace

int RunCommandLine(Context& context, int argc, const char* const* argv) {
  CLI::App app("Cairn, a distributed file storage system");
  app.name("cairn");
  app.footer(kFooter);
  app.require_subcommand(1);
  app.fallthrough();  // --master may follow the command
  app.add_option("--master", context.master, "Master's address host:port (several: separated by commas)");
  app.add_option("--dir", context.directory, "Directory of the local cluster that is meant (default: that of `cairn up` without it)");
  app.add_option("--admin-token-file", context.admin_token_file,
                 "Token of administrators, which commands that change the cluster need (default: on the master's machine, that of the master)");
  app.add_option("--identity", context.identity,
                 "Directory of the identity that `cairn join` stores (default: CAIRN_IDENTITY, or below ~/.config/cairn and /etc/cairn)")
      ->type_name("DIR")
      ->check([](const std::string& directory) { return directory.empty() ? "it needs a directory" : ""; });
  const auto check_config = [&context](const std::string& path) {
    CheckConfig(context, path);
    throw CLI::Success();  // no command runs
  };
  app.add_option_function<std::string>("--check-config", check_config, "Check the usual configuration files, or this one, then exit: 0 valid, 2 not")
      ->type_name("[FILE]")
      ->expected(0, 1);
  app.set_version_flag("--version", std::string("cairn ") + BuildVersion());
  AddBuildInfoFlag(app, "cairn");
  RegisterLocalCommands(app, context);
  RegisterFileCommands(app, context);
  RegisterPolicyCommands(app, context);
  RegisterSnapshotCommands(app, context);
  RegisterMirrorCommands(app, context);
  RegisterRsyncCommand(app, context);
  RegisterCloneCommand(app, context);
  RegisterTransactionCommands(app, context);
  RegisterRecordCommands(app, context);
  RegisterFeedCommands(app, context);
  RegisterWatchCommand(app, context);
  RegisterDoctorCommand(app, context);
  RegisterAlarmCommand(app, context);
  RegisterBenchCommand(app, context);
  RegisterAdminCommands(app, context);
  RegisterJoinCommands(app, context);
  RegisterMachineCommands(app, context);
  CLI::App* version = app.add_subcommand("version", "Version of this program");
  version->callback([&context] { *context.out << "cairn " << BuildVersion() << std::endl; });
  std::vector<std::string> topic;
  CLI::App* help = app.add_subcommand("help", "Help for cairn or for one command");
  help->add_option("command", topic, "Command");
  AddListAliases(app);
  GroupCommandsByTask(app);
  if (const auto page = GeneratedPage(app, {.program = "cairn", .version = BuildVersion(), .section = 1}, argc, argv)) {
    *context.out << *page << std::flush;
    return kExitOk;
  }
  TakeAsGiven(app);
  const std::vector<std::string> words(argv + std::min(argc, 1), argv + argc);
  const NamedCommand chosen = FindNamedCommand(app, words);
  UnmarkEmptyValues(app);
  GuardEmptySelectors(app, chosen, context);
  NameSessionsAfter(chosen.path, context);
  try {
    app.parse(WithoutLists(chosen, words));
    if (help->parsed()) {
      app.clear();  // otherwise it would describe the command that was given: help itself
      const NamedCommand named = FindNamedCommand(app, topic);
      if (named.problem.empty()) {
        *context.out << named.command->help(named.command == &app ? "" : named.path.substr(0, named.path.rfind(' '))) << std::flush;
      } else {
        context.FailWith(kExitUsage, named.problem);
      }
    }
  } catch (const CLI::ParseError& error) {
    const bool answered = error.get_exit_code() == 0 && error.get_name() != "CallForHelp";  // --version, --check-config
    if (const std::string problem = answered ? "" : ExplainWrongName(app, words); !problem.empty()) {
      context.FailWith(kExitUsage, problem);
      return kExitUsage;
    }
    const std::string message = DescribeParseError(*chosen.command, error.what());
    const CLI::Error escaped(error.get_name(), EscapeLine(message), error.get_exit_code());  // it quotes arguments
    const int code = app.exit(escaped, *context.out, *context.err);
    return code == 0 ? context.exit_code : kExitUsage;
  }
  return context.exit_code;
}

}  // namespace cairn::cli
