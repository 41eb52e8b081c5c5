#include "cli/machine/mounts.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "cli/core/system.h"
#include "cli/machine/config_edits.h"
#include "cli/machine/hanging_mounts.h"
#include "cli/machine/layout.h"
#include "cli/machine/services.h"

namespace cairn::cli {
namespace {

// Those that an administrator has not taken out of fstab.
Result<std::vector<std::string>> MountPointsOfMachine(const proto::MachineState& state) {
  std::vector<std::string> points;
  for (const std::string& point : KeysWrittenBySetUp(state, "fstab")) {
    CAIRN_ASSIGN_OR_RETURN(const auto fstab, ReadExactFile(kFstabFile));
    const auto entry = FindFstabEntry(fstab.value_or(""), point);
    if (entry && entry->type == kCairnMountType) points.push_back(point);
  }
  return points;
}

Status WriteFstabLine(MachineChanges& changes, const std::string& point) {
  proto::MachineState& state = changes.state();
  const std::string entry = "fstab " + point;
  const std::string source = fmt::to_string(fmt::join(state.master_addresses(), ","));
  CAIRN_ASSIGN_OR_RETURN(const auto fstab, ReadExactFile(kFstabFile));
  const auto present = FindFstabEntry(fstab.value_or(""), point);
  const bool differs = !present || present->source != source;
  if (differs && present && !WasWrittenBySetUp(state, entry, present->source)) {
    if (changes.by_command() || !WasWrittenBySetUp(state, entry, source))
      changes.Warn(fmt::format("the source of {} was edited in {} and stays; the masters are {}", point,
                               kFstabFile, source));
  } else if (differs) {
    if (present) NoteWrittenBySetUp(state, entry, present->source);
    (*state.mutable_writing())[entry] = source;
    CAIRN_RETURN_IF_ERROR(changes.Begin(kReloadUnitsMark));
    CAIRN_RETURN_IF_ERROR(changes.Step(
        (present ? "set the masters of " + point + " in " : "add " + point + " to ") + kFstabFile,
        [&] { return RewriteFile(kFstabFile, SetFstabSource(fstab.value_or(""), point, source)); }));
  }
  NoteWrittenBySetUp(state, entry, source);
  return changes.SaveState();
}

Status AddWriteBehind(MachineChanges& changes, const std::string& point, bool may_be_mounted) {
  CAIRN_ASSIGN_OR_RETURN(const auto fstab, ReadExactFile(kFstabFile));
  const std::string edited = AddFstabOption(fstab.value_or(""), point, "write_behind");
  if (edited == fstab) return Status::Ok();
  if (may_be_mounted)
    changes.Warn(fmt::format("a running mount keeps its options; unmount {} and mount it again", point));
  CAIRN_RETURN_IF_ERROR(changes.Begin(kReloadUnitsMark));
  return changes.Step(fmt::format("give {} the option write_behind in {}", point, kFstabFile),
                      [&] { return RewriteFile(kFstabFile, edited); });
}

}  // namespace

Status SetUpMounts(MachineChanges& changes, const std::string& mount_point, bool write_behind) {
  if (changes.Pending(kRemountMark)) {
    // They still have an earlier identity, or know no master that is left.
    CAIRN_RETURN_IF_ERROR(DetachHangingMounts(changes));
    const Status stopped = StopMounts(changes);
    if (stopped.ok()) CAIRN_RETURN_IF_ERROR(changes.Finish(kRemountMark));
    if (!stopped.ok()) changes.Warn(stopped.message() + "; then repeat the command");
  }
  if (!mount_point.empty()) {
    const bool known = KeysWrittenBySetUp(changes.state(), "fstab").contains(mount_point);
    if (!known) CAIRN_RETURN_IF_ERROR(CreateMachineDirectory(changes, mount_point));
    changes.state().set_mount_point(mount_point);
    CAIRN_RETURN_IF_ERROR(WriteFstabLine(changes, mount_point));
    if (write_behind) CAIRN_RETURN_IF_ERROR(AddWriteBehind(changes, mount_point, known));
  }
  CAIRN_RETURN_IF_ERROR(WriteMastersToFstab(changes));
  CAIRN_ASSIGN_OR_RETURN(auto points, MountPointsOfMachine(changes.state()));
  if (changes.dry_run() && !mount_point.empty()) points.push_back(mount_point);
  for (const std::string& point : points) CAIRN_RETURN_IF_ERROR(changes.Start(MountUnitName(point)));
  return Status::Ok();
}

Status WriteMastersToFstab(MachineChanges& changes) {
  CAIRN_ASSIGN_OR_RETURN(const auto points, MountPointsOfMachine(changes.state()));
  for (const std::string& point : points) CAIRN_RETURN_IF_ERROR(WriteFstabLine(changes, point));
  return ReloadUnitsIfPending(changes);
}

Status StopMounts(MachineChanges& changes) {
  CAIRN_ASSIGN_OR_RETURN(const auto points, MountPointsOfMachine(changes.state()));
  Status outcome;
  for (const std::string& point : points) {
    if (const Status stopped = changes.Stop(MountUnitName(point)); !stopped.ok())
      outcome = {StatusCode::kBusy,
                 fmt::format("{} is still mounted ({}); end the programs that use it, and unmount it", point,
                             stopped.message())};
  }
  return outcome;
}

Status RemoveMountsFromFstab(MachineChanges& changes) {
  CAIRN_ASSIGN_OR_RETURN(const auto points, MountPointsOfMachine(changes.state()));
  for (const std::string& point : points) {
    CAIRN_ASSIGN_OR_RETURN(const auto fstab, ReadExactFile(kFstabFile));
    const auto present = FindFstabEntry(fstab.value_or(""), point);
    if (!present || !WasWrittenBySetUp(changes.state(), "fstab " + point, present->source)) {
      changes.Warn(fmt::format("the line for {} was edited in {} and stays", point, kFstabFile));
      continue;
    }
    CAIRN_RETURN_IF_ERROR(changes.Begin(kReloadUnitsMark));
    CAIRN_RETURN_IF_ERROR(changes.Step("remove " + point + " from " + kFstabFile, [&] {
      return RewriteFile(kFstabFile, SetFstabSource(*fstab, point, std::nullopt));
    }));
  }
  return Status::Ok();
}

}  // namespace cairn::cli
