// `cairn doctor`: checks this machine, and the cluster as seen from it.
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <map>

#include "cli/core/config.h"
#include "cli/core/context.h"
#include "cli/core/json_text.h"
#include "cli/core/keyring.h"
#include "cli/doctor/checks.h"
#include "common/clock.h"
#include "common/escape.h"
#include "common/version/version.h"

namespace cairn::cli {
namespace {

int64_t DoctorWallMs() { return SystemClock::Get()->WallNanos() / kNanosPerMilli; }

// The leader read its clock between `asked_ms` and now.
void CheckOwnClock(int64_t leader_ms, int64_t asked_ms, DoctorResults& results) {
  if (leader_ms == 0) return;
  const int64_t skew_ms = std::max(asked_ms - leader_ms, leader_ms - DoctorWallMs());
  if (skew_ms < 2'000)
    return results.push_back({"clocks", CheckState::kOk, "this machine agrees with the leader"});
  results.push_back({"clocks", CheckState::kWarning,
                     fmt::format("this machine and the leader differ by {} s; check the time service of both",
                                 skew_ms / 1000)});
}

DoctorResult CheckOwnCertificate(const Context& context, const std::vector<std::string>& masters,
                                 const proto::StatusResponse& status) {
  if (status.security() != "enforced")
    return {"certificates", CheckState::kOk, "none is needed: the cluster is open"};
  const auto keyring = OpenKeyring(context, masters);
  Status failure = keyring.status();
  for (size_t i = 0; keyring.ok() && i < masters.size(); ++i) {
    failure = (*keyring)->Probe(masters[i], 3'000, nullptr).status();
    const auto facts = (*keyring)->facts();
    if (!failure.ok() || !facts) continue;
    return {"certificates", CheckState::kOk,
            fmt::format("that of {} is accepted, and renews itself", facts->name)};
  }
  return {"certificates", CheckState::kCritical, failure.message()};
}

DoctorResult CheckVersions(const proto::StatusResponse& status) {
  std::map<std::string, std::string> example{{BuildVersion(), "this command"}};
  for (const proto::MasterStatus& master : status.master_group().masters())
    example.try_emplace(master.version(), master.name());
  for (const proto::ServerStatus& server : status.servers())
    example.try_emplace(server.version(), ToString(ServerId(server.server())));
  example.erase("");
  if (example.size() == 1) return {"versions", CheckState::kOk, std::string("all run ") + BuildVersion()};
  std::string text;
  for (const auto& [version, who] : example) text += fmt::format("{} runs {}; ", who, version);
  return {"versions", CheckState::kWarning, text + "finish the upgrade"};
}

Status CheckClusterFromHere(const Context& context, DoctorResults& results) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  Context unescaped = context;  // all text is escaped once, when it is printed
  unescaped.json = true;
  AdminClient admin(unescaped, masters);
  const int64_t asked_ms = DoctorWallMs();
  const auto status = admin.ClusterHealth();
  if (status.ok()) CheckOwnClock(status->unix_ms(), asked_ms, results);
  CheckNamesAndPorts(masters, status.ok() ? *status : proto::StatusResponse(), results);
  CAIRN_RETURN_IF_ERROR(status.status());
  results.push_back({"cluster", CheckStateOf(status), status->health()});
  for (const auto* findings : {&status->reasons(), &status->warnings()}) {
    for (const std::string& text : *findings) results.push_back({"cluster", CheckState::kWarning, text});
  }
  if (status->cluster_id().empty() || status->policies().empty()) return Status::Ok();  // no master leads
  results.push_back(CheckOwnCertificate(context, masters, *status));
  results.push_back(CheckVersions(*status));
  if (const Status exchanged = admin.ExchangeLargePackets();
      ExitCodeOf(exchanged) == kExitUnavailable && admin.ClusterStatus().ok()) {
    results.push_back(
        {"packets", CheckState::kCritical,
         "the leader answers small requests, but none of 64 KiB; give all interfaces and switch ports "
         "on the way the same MTU"});
  }
  if (context.err_is_terminal) *context.err << "Checking what each failure would cost ...\n";
  CheckSingleFailures(*status, admin, results);
  return Status::Ok();
}

void RunDoctor(Context& context) {
  DoctorResults results;
  CheckKernelAndFuse(results);
  CheckMounts(results);
  CheckUnits(results);
  CheckDisks(results);
  if (const Status checked = CheckClusterFromHere(context, results); !checked.ok())
    results.push_back({"cluster", CheckState::kCritical, checked.message()});
  constexpr std::array kStates{"ok", "warning", "critical"};
  auto json = nlohmann::json::array();
  for (const DoctorResult& result : results) {
    const char* state = kStates.at(static_cast<size_t>(result.state));
    context.exit_code = std::max(context.exit_code, static_cast<int>(result.state));
    json.push_back({{"check", result.check}, {"state", state}, {"text", result.text}});
    if (!context.json)
      *context.out << fmt::format("{:<9} {:<13} {}\n", state, result.check, EscapeLine(result.text));
  }
  if (context.json) *context.out << JsonText(json) << '\n';
}

}  // namespace

void RegisterDoctorCommand(CLI::App& app, Context& context) {
  CLI::App* doctor = app.add_subcommand(
      "doctor", "Check this machine and its links to the cluster, and find single points of failure");
  doctor->add_flag("--json", context.json, "Print the results as JSON");
  doctor->callback([&context] { RunDoctor(context); });
}

}  // namespace cairn::cli
