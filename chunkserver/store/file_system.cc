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

#include <filesystem>
#include <fstream>

#include "common/log.h"
#include "common/net/unique_fd.h"

namespace cairn::chunkserver {

namespace {

// Not so for a bind mount, which shows only a part of it.
bool IsRootOfFileSystem(const std::filesystem::path& mount_point) {
  struct statx info{};
  if (statx(AT_FDCWD, mount_point.c_str(), 0, STATX_MNT_ID, &info) != 0) return false;
  std::ifstream table("/proc/self/mountinfo");
  for (std::string id, skipped, root; table >> id >> skipped >> skipped >> root;
       std::getline(table, skipped)) {
    if (id == std::to_string(info.stx_mnt_id)) return root == "/";
  }
  return false;
}

}  // namespace

bool IsBtrfs(const std::string& directory) {
  struct statfs info{};
  return statfs(directory.c_str(), &info) == 0 && info.f_type == BTRFS_SUPER_MAGIC;
}

bool HasFileSystemToItself(const std::string& directory) {
  std::error_code error;
  std::filesystem::path path = std::filesystem::canonical(directory, error);
  for (; !error && path.has_relative_path(); path = path.parent_path()) {
    struct stat own{};
    struct stat above{};
    if (stat(path.c_str(), &own) != 0 || stat(path.parent_path().c_str(), &above) != 0) return false;
    if (own.st_dev != above.st_dev) return IsRootOfFileSystem(path);
    for (std::filesystem::directory_iterator it(path.parent_path(), error), end; !error && it != end;
         it.increment(error)) {
      if (it->path() != path && it->path().filename() != "lost+found") return false;
    }
  }
  return false;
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
