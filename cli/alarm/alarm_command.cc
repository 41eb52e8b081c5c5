// `cairn alarm`: asks for the cluster's health, and runs the administrator's program when it changes. It is a
// process of its own, so the program holds up no daemon, and it needs no master that leads.
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <array>
#include <cerrno>
#include <nlohmann/json.hpp>

#include "cli/admin/status_check.h"
#include "cli/alarm/alarm_policy.h"
#include "cli/core/system.h"
#include "cli/core/waiting.h"
#include "common/clock.h"
#include "common/config_file.h"
#include "common/escape.h"
#include "common/input_text.h"
#include "common/json_names.h"

namespace cairn::cli {
namespace {

constexpr int64_t kAlarmPollMs = 3'000;
constexpr int64_t kAlarmProgramMs = 60'000;

struct AlarmFlags {
  std::string settings = "/etc/cairn/alarm.conf";
  bool test = false;
};

Status CheckOnlyRootWrites(const std::string& path) {
  struct stat found{};
  if (stat(path.c_str(), &found) != 0) return ErrnoStatus(errno, path);
  if (found.st_uid == 0 && (found.st_mode & 0022) == 0) return Status::Ok();
  return {StatusCode::kInvalidArgument,
          path + ": must belong to root, and nobody else may write it; use chown root and chmod go-w"};
}

Result<std::string> ReadAlarmProgram(const std::string& settings) {
  CAIRN_RETURN_IF_ERROR(CheckOnlyRootWrites(settings));
  CAIRN_ASSIGN_OR_RETURN(const std::string text, ReadTextFile(settings));
  constexpr char kAdvice[] = "write program = \"/PATH\", with a whole path and no arguments";
  std::string program;
  for (const ConfigEntry& entry : ParseConfig(text)) {
    if (!entry.error.empty() || !entry.section.empty() || entry.name != "program" || entry.explicit_list ||
        !entry.value.starts_with('/'))
      return Status(StatusCode::kInvalidArgument, fmt::format("{}:{}: {}", settings, entry.line, kAdvice));
    program = entry.value;
  }
  if (program.empty()) return Status(StatusCode::kInvalidArgument, settings + ": " + kAdvice);
  if (access(program.c_str(), X_OK) != 0) {
    return Status(StatusCode::kInvalidArgument,
                  ErrnoStatus(errno, settings + ": cannot run " + program).message());
  }
  CAIRN_RETURN_IF_ERROR(CheckOnlyRootWrites(program));
  return program;
}

Status RaiseAlarm(Context& context, const std::string& settings, const char* event,
                  const Result<proto::StatusResponse>& status) {
  constexpr std::array kStates{"ok", "warning", "degraded", "critical", "unreachable"};
  CAIRN_ASSIGN_OR_RETURN(const std::string program, ReadAlarmProgram(settings));
  std::array<char, 256> host{};
  gethostname(host.data(), host.size() - 1);
  const char* const state = kStates.at(TroubleOf(status).level);
  const std::string subject = fmt::format("Cairn on {}: {} ({})", EscapeLine(host.data()), state, event);
  nlohmann::json facts{{"event", event}, {"state", state}, {"machine", host.data()}, {"text", subject}};
  facts["cluster_id"] = status.ok() ? status->cluster_id() : "";
  facts["reasons"] = facts["warnings"] = nlohmann::json::array();
  if (status.ok()) {
    for (const std::string& reason : status->reasons()) facts["reasons"].push_back(reason);
    for (const std::string& warning : status->warnings()) facts["warnings"].push_back(warning);
  } else {
    facts["reasons"].push_back(status.status().message());
  }
  CAIRN_ASSIGN_OR_RETURN(const ProgramResult result,
                         RunProgram({program, subject}, kAlarmProgramMs, JsonText(facts) + "\n"));
  if (result.exit_code != 0) {
    return {StatusCode::kIoError,
            fmt::format("{} exited with {}: {}", program, result.exit_code, result.errors.substr(0, 500))};
  }
  *context.out << subject << std::endl;
  return Status::Ok();
}

Status RunAlarm(Context& context, const AlarmFlags& flags) {
  constexpr std::array kEvents{"worse", "better", "reminder"};
  context.json = true;  // the program gets the texts unescaped
  CAIRN_RETURN_IF_ERROR(ReadAlarmProgram(flags.settings).status());
  if (flags.test) return RaiseAlarm(context, flags.settings, "test", AskForStatus(context));
  AlarmPolicy policy;
  while (!Interrupted() && (access(flags.settings.c_str(), F_OK) == 0 || errno != ENOENT)) {
    const Result<proto::StatusResponse> status = AskForStatus(context);
    const auto event = policy.Observe(SystemClock::Get()->NowNanos() / kNanosPerSecond, TroubleOf(status));
    if (event && !Interrupted()) {
      const Status raised =
          RaiseAlarm(context, flags.settings, kEvents.at(static_cast<size_t>(*event)), status);
      if (raised.ok()) policy.Delivered(*event);
      if (!raised.ok())
        *context.err << "cairn: alarm not delivered: " << EscapeLine(raised.message()) << '\n';
    }
    WaitUntil(kAlarmPollMs, [] { return false; }, 200);
  }
  return Status::Ok();
}

}  // namespace

void RegisterAlarmCommand(CLI::App& app, Context& context) {
  const auto flags = std::make_shared<AlarmFlags>();
  CLI::App* alarm = app.add_subcommand(
      "alarm", "Run a program of yours whenever the cluster's health gets worse or better");
  alarm->add_option("--settings", flags->settings, "The file that names it (default: /etc/cairn/alarm.conf)")
      ->type_name("FILE");
  alarm->add_flag("--test", flags->test, "Run it once now, and exit");
  alarm->callback([&context, flags] { context.Report(RunAlarm(context, *flags)); });
}

}  // namespace cairn::cli
