#include <fmt/format.h>
#include <glob.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <nlohmann/json.hpp>

#include "cli/core/system.h"
#include "cli/doctor/checks.h"
#include "common/config_file.h"
#include "common/input_text.h"

namespace cairn::cli {
namespace {

// For each unit, whether this machine is known to need it.
using NeededUnits = std::map<std::string, bool>;

// Whatever its exit code; empty if it cannot be asked.
std::string SystemctlSays(const std::string& question, const std::string& unit) {
  const auto result = RunProgram({"systemctl", question, unit}, 10'000);
  return result.ok() ? result->output : "";
}

std::vector<std::string> PathsLike(const std::string& pattern) {
  glob_t found{};
  std::vector<std::string> paths;
  if (glob(pattern.c_str(), 0, nullptr, &found) == 0)
    paths.assign(found.gl_pathv, found.gl_pathv + found.gl_pathc);
  globfree(&found);
  return paths;
}

// The packaged configuration works unchanged, so the traces of an earlier run count too.
NeededUnits UnitsNeededByHand() {
  // By its mount record, since the disk itself may hang.
  const auto was_used = [](const std::filesystem::path& disk) {
    return !PathsLike("/var/lib/cairn-mounts/" + (disk / "").parent_path().filename().string() + "-*")
                .empty();
  };
  return {{"cairn-master.service", access("/var/lib/cairn/master/meta", F_OK) == 0 ||
                                       !PackagedSetting("master.conf", "listen").empty()},
          {"cairn-etcd.service", access("/var/lib/cairn-etcd/member", F_OK) == 0 &&
                                     !PackagedSetting("master.conf", "etcd").empty()},
          {"cairn-chunkserver.service",
           std::ranges::any_of(PackagedSetting("chunkserver.conf", "data"), was_used) ||
               !PackagedSetting("chunkserver.conf", "listen").empty()}};
}

// `state` is empty for users other than root.
NeededUnits UnitsNeededByMachine(const std::string& state) {
  const auto json = nlohmann::json::parse(state, nullptr, false);
  const auto is = [&](const char* path) {
    const nlohmann::json::json_pointer pointer(path);
    return json.contains(pointer) && json.at(pointer).is_boolean() && json.at(pointer).get<bool>();
  };
  const bool master = is("/roles/master");
  // The second master's machine runs neither master nor etcd until there is a third.
  return {{"cairn-master.service", master && (is("/first") || is("/report/votes"))},
          {"cairn-etcd.service", master && is("/report/votes")},
          {"cairn-chunkserver.service", is("/roles/chunkserver")},
          {"cairn-sync-master.timer", master},
          {"cairn-sync.timer", !master && !state.empty()}};
}

NeededUnits UnitsNeededHere() {
  const auto state = ReadTextFile("/etc/cairn/machine.json");
  NeededUnits units = state.code() == StatusCode::kNotFound ? UnitsNeededByHand()
                                                            : UnitsNeededByMachine(state.ok() ? *state : "");
  units["cairn-s3.service"] = !PathsLike("/etc/cairn/identities/*-gateway").empty();
  for (const std::string& file : PathsLike("/etc/cairn/mirror-*.conf")) {
    const std::string stem = std::filesystem::path(file).stem();

    units["cairn-mirror@" + stem.substr(stem.find('-') + 1) + ".service"] = true;
  }
  return units;
}

std::string ProblemOfUnit(const std::string& unit, bool enabled, const std::string& activity) {
  // After a purge, the unit would start with the example's settings.
  if (!enabled && access("/etc/cairn/machine.json", F_OK) == 0 && UnitsNeededByMachine("").contains(unit))
    return "is disabled, so it does not start at boot: `cairn machine join` repairs this machine's set-up";
  if (!enabled) {
    return fmt::format(
        "is disabled, so it does not start at boot: run `systemctl enable --now {}`, or mask it if it is "
        "retired",
        unit);
  }
  if (activity == "inactive") return fmt::format("is not running: run `systemctl start {}`", unit);
  if (activity != "active") return fmt::format("is not running ({}): see `journalctl -u {}`", activity, unit);
  const auto obstacle = UnitProperty(unit, "StatusText");
  return !obstacle.ok() || obstacle->empty() ? "" : "does not serve: " + *obstacle;
}

}  // namespace

std::vector<std::string> PackagedSetting(const std::string& file, const std::string& key) {
  const auto text = ReadTextFile("/etc/cairn/" + file);
  std::vector<std::string> items;
  for (const ConfigEntry& entry : ParseConfig(text.ok() ? *text : "")) {
    if (entry.name == key) items.insert(items.end(), entry.items.begin(), entry.items.end());
  }
  return items;
}

void CheckUnits(DoctorResults& results) {
  if (access("/run/systemd/system", F_OK) != 0) return;
  std::string fine;
  for (const auto& [unit, needed] : UnitsNeededHere()) {
    const std::string installed = SystemctlSays("is-enabled", unit);
    const bool enabled = installed.starts_with("enabled");
    if (!enabled && installed != "disabled") continue;  // masked, or of another package
    const std::string activity = SystemctlSays("is-active", unit);
    if (!needed && !enabled && activity != "active") continue;
    if (const std::string problem = ProblemOfUnit(unit, enabled, activity); problem.empty()) {
      fine += " " + unit;
    } else {
      results.push_back({"units", CheckState::kWarning, fmt::format("{} {}", unit, problem)});
    }
  }
  if (!fine.empty()) results.push_back({"units", CheckState::kOk, "enabled and running:" + fine});
}

}  // namespace cairn::cli
