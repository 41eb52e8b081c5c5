#include "cli/machine/restart_parts.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <ctime>
#include <nlohmann/json.hpp>
#include <sstream>

#include "cli/core/mount_query.h"
#include "cli/core/system.h"
#include "cli/machine/config_edits.h"
#include "cli/machine/layout.h"
#include "common/clock.h"
#include "common/escape.h"
#include "common/version/version.h"
#include "fuse/mountpoint.h"

namespace cairn::cli {
namespace {

using Order = proto::RestartOrder;

struct RestartedUnit {
  Order::Part part;
  const char* name;
  const char* program;
  const char* config;
};
constexpr RestartedUnit kRestartedUnits[] = {
    {Order::MASTER, kMasterService, "cairn-master", kMasterConf},
    {Order::ETCD, kEtcdService, "etcd", "etcd.conf"},
    {Order::CHUNKSERVER, kChunkserverService, "cairn-chunkserver", kChunkserverConf},
    {Order::GATEWAY, kGatewayService, "cairn-s3", kGatewayConf},
    {Order::CLIENT, "cairn-alarm.service", "cairn", "alarm.conf"}};

Result<int64_t> ProcessAgeMs(const std::string& pid) {
  CAIRN_ASSIGN_OR_RETURN(const auto text, ReadExactFile("/proc/" + pid + "/stat"));
  // Field 22 is the start in ticks since boot. Field 2, the name, may contain anything.
  std::istringstream fields(text ? text->substr(text->rfind(')') + 1) : "");
  std::string skipped;
  for (int field = 3; field < 22; ++field) fields >> skipped;
  int64_t ticks = 0;
  timespec now{};
  if (!(fields >> ticks) || clock_gettime(CLOCK_BOOTTIME, &now) != 0)
    return Status(StatusCode::kUnavailable, "process " + pid + " has ended");
  return now.tv_sec * 1000 + now.tv_nsec / kNanosPerMilli - ticks * 1000 / sysconf(_SC_CLK_TCK);
}

Result<bool> RunsAnotherFile(const std::string& pid, const std::string& program) {
  struct stat running{};
  struct stat installed{};
  if (stat(("/proc/" + pid + "/exe").c_str(), &running) != 0 || stat(program.c_str(), &installed) != 0)
    return ErrnoStatus(errno, fmt::format("compare process {} with {}", pid, program));
  return running.st_dev != installed.st_dev || running.st_ino != installed.st_ino;
}

Result<bool> ChangedWithin(const std::string& path, int64_t age_ms) {
  constexpr int64_t kTickMs = 10;  // by which a process can seem older than it is
  struct stat found{};
  if (stat(path.c_str(), &found) != 0)
    return errno == ENOENT ? Result<bool>(false) : ErrnoStatus(errno, path);
  const int64_t changed_ns = found.st_ctim.tv_sec * kNanosPerSecond + found.st_ctim.tv_nsec;
  return (SystemClock::Get()->WallNanos() - changed_ns) / kNanosPerMilli < age_ms - kTickMs;
}

Status UnitDoesNotRun(const std::string& unit) {
  return {StatusCode::kFailedPrecondition,
          fmt::format("{0} does not run; `journalctl -u {0}` says why", unit)};
}

// A unit that an administrator has stopped stays stopped.
Result<bool> UnitIsOutdated(MachineChanges& changes, const RestartedUnit& unit, const Order& order) {
  CAIRN_ASSIGN_OR_RETURN(const UnitState state, changes.StateOf(unit.name));
  if (state == UnitState::kStopped) return false;
  CAIRN_ASSIGN_OR_RETURN(const std::string pid, UnitProperty(unit.name, "MainPID"));
  if (pid == "0") return UnitDoesNotRun(unit.name);
  CAIRN_ASSIGN_OR_RETURN(const int64_t age_ms, ProcessAgeMs(pid));
  CAIRN_ASSIGN_OR_RETURN(const std::string program, FindProgram(unit.program));
  CAIRN_ASSIGN_OR_RETURN(const bool replaced, RunsAnotherFile(pid, program));
  if (replaced || (order.has_older_than_ms() && age_ms > order.older_than_ms())) return true;
  return ChangedWithin(kConfigDirectory + std::string(unit.config), age_ms);
}

Status FollowOrderForUnit(MachineChanges& changes, const RestartedUnit& unit, const Order& order,
                          proto::RestartAnswer& answer) {
  CAIRN_ASSIGN_OR_RETURN(const bool outdated, UnitIsOutdated(changes, unit, order));
  if (!outdated) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const auto text, ReadExactFile(kConfigDirectory + std::string(unit.config)));
  CAIRN_RETURN_IF_ERROR(CheckDaemonConfig(unit.config, text.value_or("")));
  answer.add_outdated(unit.part);
  if (order.part() == Order::CHECK) return Status::Ok();
  const Status restarted = changes.Restart(unit.name);
  return restarted.ok() || restarted.code() == StatusCode::kInterrupted ? restarted
                                                                        : UnitDoesNotRun(unit.name);
}

Status FollowOrderForMount(MachineChanges& changes, const fuse::MountInfo& mount, const Order& order,
                           proto::RestartAnswer& answer) {
  constexpr int64_t kMountRestartMs = 90'000;
  CAIRN_ASSIGN_OR_RETURN(const std::string text, AskMount(mount.device));
  auto status = nlohmann::json::parse(text, nullptr, false);
  if (!status.is_object() || !status["pid"].is_number())
    return {StatusCode::kMalformed, "it names no process"};
  CAIRN_ASSIGN_OR_RETURN(const std::string program, FindProgram("cairn-mount"));
  CAIRN_ASSIGN_OR_RETURN(const bool replaced, RunsAnotherFile(status["pid"].dump(), program));
  if (!replaced) return Status::Ok();
  if (std::ranges::count(answer.outdated(), Order::CLIENT) == 0) answer.add_outdated(Order::CLIENT);
  if (order.part() == Order::CHECK) return Status::Ok();
  return changes.Step("restart the mount " + mount.mountpoint, [&]() -> Status {
    CAIRN_ASSIGN_OR_RETURN(
        const ProgramResult result,
        RunProgram({"cairn", "mount", "restart", "--program", program, mount.mountpoint}, kMountRestartMs));
    return result.exit_code == 0 ? Status::Ok() : Status(StatusCode::kFailedPrecondition, result.errors);
  });
}

Status FollowOrderHere(MachineChanges& changes, const Order& order, proto::RestartAnswer& answer) {
  const auto meant = [&](Order::Part part) { return order.part() == Order::CHECK || order.part() == part; };
  for (const RestartedUnit& unit : kRestartedUnits) {
    if (meant(unit.part)) CAIRN_RETURN_IF_ERROR(FollowOrderForUnit(changes, unit, order, answer));
  }
  if (!meant(Order::CLIENT)) return Status::Ok();
  // Other mounts belong to users or to the Kubernetes driver, which may run other programs on purpose.
  CAIRN_ASSIGN_OR_RETURN(const auto fstab, ReadExactFile(kFstabFile));
  for (const fuse::MountInfo& mount : fuse::AllMounts()) {
    if (!FindFstabEntry(fstab.value_or(""), mount.mountpoint)) continue;
    if (const Status followed = FollowOrderForMount(changes, mount, order, answer); !followed.ok())
      return followed.WithContext("the mount " + mount.mountpoint);
  }
  return Status::Ok();
}

}  // namespace

proto::RestartAnswer FollowRestartOrder(MachineChanges& changes, const proto::RestartOrder& order) {
  constexpr size_t kRestartProblemBytes = 900;
  proto::RestartAnswer answer;
  answer.set_order(order.id());
  answer.set_version(BuildVersion());
  const Status followed = FollowOrderHere(changes, order, answer);
  if (!followed.ok())
    answer.set_problem(EscapeInvalidUtf8(EscapeLine(followed.message()).substr(0, kRestartProblemBytes)));
  return answer;
}

}  // namespace cairn::cli
