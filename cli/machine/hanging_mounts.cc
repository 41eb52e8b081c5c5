#include "cli/machine/hanging_mounts.h"

#include "cli/core/system.h"
#include "cli/core/waiting.h"
#include "cli/machine/config_edits.h"
#include "cli/machine/layout.h"
#include "fuse/mountpoint.h"

namespace cairn::cli {
namespace {

constexpr int kMountAnswerMs = 3000;
constexpr int64_t kMountReconnectMs = 15'000;
constexpr int64_t kDetachMs = 10'000;

Result<std::vector<std::string>> HangingMountsOfFstab() {
  CAIRN_ASSIGN_OR_RETURN(const auto fstab, ReadExactFile(kFstabFile));
  std::vector<std::string> points;
  for (const fuse::MountInfo& mount : fuse::AllMounts()) {
    if (!FindFstabEntry(fstab.value_or(""), mount.mountpoint)) continue;
    CAIRN_ASSIGN_OR_RETURN(const fuse::MountState state, fuse::ProbeMount(mount.mountpoint, kMountAnswerMs));
    if (state == fuse::MountState::kHanging) points.push_back(mount.mountpoint);
  }
  return points;
}

// In another process: the call takes the mount away at once, but may then wait for its unwritten data.
Status DetachMount(const std::string& point) {
  const auto ended =
      RunProgram({"umount", "--lazy", "--no-canonicalize", "--internal-only", point}, kDetachMs);
  if (const auto mount = fuse::FindMount(point); !mount || mount->type != fuse::kMountType)
    return Status::Ok();
  return {StatusCode::kBusy, point + " does not answer, and cannot be detached: " +
                                 (ended.ok() ? ended->errors : ended.status().message())};
}

}  // namespace

Status DetachHangingMounts(MachineChanges& changes) {
  CAIRN_ASSIGN_OR_RETURN(const auto points, HangingMountsOfFstab());
  for (const std::string& point : points) {
    const bool ours = KeysWrittenBySetUp(changes.state(), "fstab").contains(point);
    changes.Warn(point + " does not answer; restart the programs that use it" +
                 (ours ? "" : ", after `mount " + point + "`"));
    CAIRN_RETURN_IF_ERROR(changes.Step("detach " + point, [&] { return DetachMount(point); }));
  }
  return Status::Ok();
}

Result<bool> ClearWayForReload(MachineChanges& changes) {
  if (changes.dry_run()) return true;
  Result<std::vector<std::string>> hanging = std::vector<std::string>();
  WaitUntil(changes.by_command() ? kMountReconnectMs : 0, [&] {
    hanging = HangingMountsOfFstab();
    return !hanging.ok() || hanging->empty();
  });
  CAIRN_RETURN_IF_ERROR(hanging.status());
  if (hanging->empty() || !changes.by_command()) return hanging->empty();
  CAIRN_RETURN_IF_ERROR(DetachHangingMounts(changes));
  return true;
}

}  // namespace cairn::cli
