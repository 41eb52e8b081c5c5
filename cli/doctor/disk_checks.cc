// It looks at the table of mounts and not at the data disks, which may hang.
#include <fmt/format.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>

#include "cli/core/format.h"
#include "cli/core/system.h"
#include "cli/doctor/checks.h"
#include "cli/machine/config_edits.h"
#include "cli/machine/layout.h"
#include "fuse/mountpoint.h"

namespace cairn::cli {
namespace {

bool InContainer() {
  return access("/run/systemd/container", F_OK) == 0 || access("/.dockerenv", F_OK) == 0 ||
         access("/run/.containerenv", F_OK) == 0;
}

bool IsMountedAtBoot(const fuse::MountInfo& mount) {
  if (mount.mountpoint == "/" || mount.type == "zfs") return true;
  const auto fstab = ReadExactFile(kFstabFile);
  if (!fstab.ok() || FindFstabEntry(fstab->value_or(""), mount.mountpoint)) return true;
  const auto unit_file = UnitProperty(MountUnitName(mount.mountpoint), "FragmentPath");
  return unit_file.ok() && unit_file->starts_with('/');
}

void CheckMetadataDisk(DoctorResults& results) {
  constexpr uint64_t kAmpleBytes = uint64_t{50} << 30;
  struct statvfs space{};
  if (statvfs(kMasterDirectory, &space) != 0) return;
  const uint64_t free_bytes = uint64_t{space.f_bavail} * space.f_frsize;
  if (free_bytes >= kAmpleBytes || space.f_bavail >= space.f_blocks / 10) return;
  results.push_back(
      {"disks", CheckState::kWarning,
       fmt::format("the disk of {} has only {} left; make room, since a full one stops all changes",
                   kMasterDirectory, HumanBytes(free_bytes))});
}

}  // namespace

void CheckDisks(DoctorResults& results) {
  if (access("/run/systemd/system", F_OK) != 0 || InContainer()) return;
  const bool master = access((std::string(kMasterDirectory) + "/meta").c_str(), F_OK) == 0;
  if (master) CheckMetadataDisk(results);
  if (PackagedSetting(kChunkserverConf, "listen").empty()) return;  // only the example's disk is listed
  for (const std::string& disk : PackagedSetting(kChunkserverConf, "data")) {
    const auto mount = fuse::FindMountAbove(disk);
    if (mount && master && mount->mountpoint == "/") {
      results.push_back(
          {"disks", CheckState::kWarning,
           disk + " is on this master's root file system, which chunks can fill; give it a disk of its own"});
    } else if (mount && !IsMountedAtBoot(*mount)) {
      results.push_back(
          {"disks", CheckState::kWarning,
           mount->mountpoint +
               " is not in /etc/fstab, so its chunks are missing after a reboot; add it there"});
    }
  }
}

}  // namespace cairn::cli
