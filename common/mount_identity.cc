#include "common/mount_identity.h"

#include <fcntl.h>
#include <fmt/ranges.h>
#include <linux/btrfs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <optional>
#include <span>

#include "common/ids.h"
#include "common/log.h"
#include "common/shortage.h"

namespace cairn {
namespace {

constexpr uint32_t kZfsMagic = 0x2fc12fc1;
constexpr uint32_t kUniqueMountId = 0x4000;  // STATX_MNT_ID_UNIQUE, from Linux 6.8

// The kernel's name of the block device, such as "dm-3". Empty if it has none.
std::string DeviceName(const struct statx& facts) {
  std::error_code none;
  const std::string link = fmt::format("/sys/dev/block/{}:{}", facts.stx_dev_major, facts.stx_dev_minor);
  return std::filesystem::read_symlink(link, none).filename();
}

std::string BtrfsName(const char* directory) {
  const int fd = OutlastShortage([&] { return open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC); });
  if (fd < 0) return {};
  btrfs_ioctl_fs_info_args info{};
  const int result = OutlastShortage([&] { return ioctl(fd, BTRFS_IOC_FS_INFO, &info); });
  close(fd);
  if (result != 0) return {};
  const auto part = [&](size_t at, size_t bytes) {
    return fmt::format("{:02x}", fmt::join(std::span(info.fsid).subspan(at, bytes), ""));
  };
  return fmt::format("{}-{}-{}-{}-{}", part(0, 4), part(4, 2), part(6, 2), part(8, 2), part(10, 6));
}

// These drivers make a directory in sysfs when they read a superblock, and remove it with the last mount.
// Inode numbers of sysfs, unlike device numbers and mount ids, are not reused.
std::optional<std::string> SysfsIdentity(const char* driver, const std::string& name) {
  const std::string path = fmt::format("/sys/fs/{}/{}", driver, name);
  struct stat facts{};
  if (name.empty() || OutlastShortage([&] { return stat(path.c_str(), &facts); }) != 0) return std::nullopt;
  return fmt::format("{}-{}", driver, facts.st_ino);
}

std::optional<std::string> SuperblockIdentity(const char* directory, uint32_t magic,
                                              const struct statx& facts) {
  switch (magic) {
    case EXT4_SUPER_MAGIC:
      return SysfsIdentity("ext4", DeviceName(facts));
    case XFS_SUPER_MAGIC:
      return SysfsIdentity("xfs", DeviceName(facts));
    case F2FS_SUPER_MAGIC:
      return SysfsIdentity("f2fs", DeviceName(facts));
    case BTRFS_SUPER_MAGIC:
      return SysfsIdentity("btrfs", BtrfsName(directory));
    case TMPFS_MAGIC:  // its files go with the cache
    case RAMFS_MAGIC:
    case kZfsMagic:  // a pool that lost its disks keeps its writes, and cannot be exported without them
    case OVERLAYFS_SUPER_MAGIC:  // the cache is that of the host's file system, which a container cannot see
      return "boot";
    default:
      return std::nullopt;
  }
}

}  // namespace

Result<std::string> MountIdentity(const std::string& directory) {
  const char* const path = directory.c_str();
  struct statfs kind{};
  struct statx facts{};
  if (OutlastShortage([&] { return statfs(path, &kind); }) != 0 ||
      OutlastShortage([&] { return statx(AT_FDCWD, path, 0, kUniqueMountId, &facts); }) != 0) {
    const int error = errno;
    return ErrnoStatus(error, "identify the file system of " + directory);
  }
  if (auto identity = SuperblockIdentity(path, static_cast<uint32_t>(kind.f_type), facts))
    return *std::move(identity);
  CAIRN_LOG(Warning,
            "{}: the kernel does not show whether this file system stays mounted, so a crash of this process "
            "may count as a power cut. Use ext4, XFS, btrfs or ZFS, and let this process read /sys/fs",
            directory);
  // A mount keeps its file system, but every mount namespace has mounts of its own.
  if ((facts.stx_mask & kUniqueMountId) != 0) return fmt::format("mount-{}", uint64_t{facts.stx_mnt_id});
  return "unknown-" + Uuid::Random().ToString();
}

}  // namespace cairn
