#include "chunkserver/store/file_system.h"

#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <fstream>

#include "common/log.h"
#include "common/net/unique_fd.h"

namespace cairn::chunkserver {

bool IsBtrfs(const std::string& directory) {
  struct statfs info{};
  return statfs(directory.c_str(), &info) == 0 && info.f_type == BTRFS_SUPER_MAGIC;
}

std::string FileSystemId(const std::string& directory) {
  if (IsBtrfs(directory)) {  // f_fsid and st_dev differ between its subvolumes
    const UniqueFd opened(open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    btrfs_ioctl_fs_info_args info{};
    if (opened && ioctl(opened.fd(), BTRFS_IOC_FS_INFO, &info) == 0) {
      std::string id = "btrfs-";
      for (const unsigned byte : info.fsid) id += fmt::format("{:02x}", byte);
      return id;
    }
  }
  struct stat info{};
  if (stat(directory.c_str(), &info) != 0) return "";
  std::string device = "dev-" + std::to_string(info.st_dev);
  struct statvfs space{};
  if (statvfs(directory.c_str(), &space) != 0 || space.f_fsid == 0) return device;
  // Copies of one disk image have the same f_fsid. Without a block device, st_dev may differ between mounts.
  return "fs-" + std::to_string(space.f_fsid) + (major(info.st_dev) != 0 ? "-" + device : "");
}

bool IsSolidState(const std::string& directory, const std::string& sysfs) {
  struct stat info{};
  if (stat(directory.c_str(), &info) != 0) return false;
  const std::string device = fmt::format("{}/dev/block/{}:{}", sysfs, major(info.st_dev), minor(info.st_dev));
  for (const char* file : {"/queue/rotational", "/../queue/rotational"}) {  // a partition has no queue
    if (int rotates = 0; std::ifstream(device + file) >> rotates) return rotates == 0;
  }
  return false;
}

void SettleFreeSpace(const std::string& directory) {
  if (!IsBtrfs(directory)) return;
  const UniqueFd opened(open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (opened) (void)syncfs(opened.fd());
}

}  // namespace cairn::chunkserver
