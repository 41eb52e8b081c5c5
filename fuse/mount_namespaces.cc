#include "fuse/mount_namespaces.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <climits>
#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

#include "common/net/socket.h"

namespace cairn::fuse {
namespace {

// From linux/nsfs.h and linux/mount.h; Debian 12's headers lack them.
struct NamespaceInfo {
  uint32_t size, mounts;
  uint64_t id;
};
struct MountRequest {
  uint32_t size = sizeof(MountRequest);
  uint32_t spare = 0;
  uint64_t mount = 0;
  uint64_t parameter = 0;
  uint64_t name_space = 0;
};
struct MountFacts {
  std::array<uint64_t, 2> header;
  uint32_t device_major, device_minor;
  std::array<uint64_t, 2> superblock;
  uint64_t id, parent;
  std::array<uint64_t, 6> attributes;
  uint32_t root_offset, mount_point_offset;
  std::array<uint64_t, 50> spare;
  std::array<char, PATH_MAX> strings;
};
static_assert(offsetof(MountFacts, strings) == 512);

constexpr uint64_t kThisNamespace = _IOR(0xb7, 10, NamespaceInfo);
constexpr uint64_t kNextNamespace = _IOR(0xb7, 11, NamespaceInfo);
constexpr uint64_t kPreviousNamespace = _IOR(0xb7, 12, NamespaceInfo);
constexpr int kStatMountCall = 457;
constexpr int kListMountCall = 458;
constexpr uint64_t kAllMounts = UINT64_MAX;
constexpr uint64_t kWantDeviceAndParent = 0x03;
constexpr uint64_t kWantMountPoint = 0x10;

Result<std::vector<uint64_t>> ListNamespaces() {
  const net::Socket own(open("/proc/self/ns/mnt", O_RDONLY | O_CLOEXEC));
  NamespaceInfo info{};
  if (ioctl(own.fd(), kThisNamespace, &info) != 0) return ErrnoStatus(errno, "identify the mount namespace");
  std::vector<uint64_t> all{info.id};
  for (const uint64_t direction : {kNextNamespace, kPreviousNamespace}) {
    for (int next = ioctl(own.fd(), direction, &info); next >= 0;) {
      const net::Socket current(next);
      all.push_back(info.id);
      next = ioctl(current.fd(), direction, &info);
    }
    if (errno != ENOENT) return ErrnoStatus(errno, "list mount namespaces");
  }
  return all;
}

Result<std::vector<uint64_t>> ListMounts(uint64_t name_space) {
  std::vector<uint64_t> all;
  std::array<uint64_t, 256> page{};
  while (true) {
    const MountRequest request{
        .mount = kAllMounts, .parameter = all.empty() ? 0 : all.back(), .name_space = name_space};
    const int64_t count = syscall(kListMountCall, &request, page.data(), page.size(), 0);
    if (count < 0 && errno != ENOENT) return ErrnoStatus(errno, "listmount");
    if (count <= 0) return all;
    all.insert(all.end(), page.begin(), page.begin() + count);
  }
}

Result<std::optional<std::string>> SubmountInNamespace(uint64_t name_space, const std::string& device) {
  CAIRN_ASSIGN_OR_RETURN(const std::vector<uint64_t> mounts, ListMounts(name_space));
  MountFacts facts{};
  const auto describe = [&](uint64_t mount, uint64_t wanted) {
    const MountRequest request{.mount = mount, .parameter = wanted, .name_space = name_space};
    return syscall(kStatMountCall, &request, &facts, sizeof facts, 0) == 0;
  };
  std::map<uint64_t, uint64_t> child_of;
  for (const uint64_t mount : mounts) {
    if (describe(mount, kWantDeviceAndParent)) {
      if (facts.parent != mount) child_of[facts.parent] = mount;
    } else if (errno != ENOENT) {
      return ErrnoStatus(errno, "statmount");
    }
  }
  for (const auto& [parent, child] : child_of) {
    if (!describe(parent, kWantDeviceAndParent)) {
      if (errno != ENOENT) return ErrnoStatus(errno, "statmount");
    } else if (std::to_string(facts.device_major) + ":" + std::to_string(facts.device_minor) == device) {
      return std::optional<std::string>(
          describe(child, kWantMountPoint) ? &facts.strings.at(facts.mount_point_offset) : "an unknown path");
    }
  }
  return std::optional<std::string>();
}

}  // namespace

Result<std::optional<std::string>> SubmountInAnyNamespace(const std::string& device) {
  // Some kernels silently skip the namespaces that the caller does not own.
  if (geteuid() != 0) return Status(StatusCode::kNotPermitted, "only root can list all mount namespaces");
  CAIRN_ASSIGN_OR_RETURN(const std::vector<uint64_t> namespaces, ListNamespaces());
  for (const uint64_t name_space : namespaces) {
    auto found = SubmountInNamespace(name_space, device);
    if (!found.ok() || found->has_value()) return found;
  }
  return std::optional<std::string>();
}

}  // namespace cairn::fuse
