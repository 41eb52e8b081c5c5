#include "common/discovery/own_mount.h"

#include <mntent.h>

#include <algorithm>
#include <array>
#include <deque>
#include <filesystem>
#include <map>
#include <memory>
#include <string_view>

#include "common/discovery/master_probe.h"

namespace cairn::discovery {
namespace {

struct ListedMount {
  std::string point;
  std::string source;
  std::string type;
};

// By mount point; of stacked ones, the topmost.
std::map<std::string, ListedMount> ListMountsOfKernel() {
  std::map<std::string, ListedMount> mounts;
  const std::unique_ptr<FILE, int (*)(FILE*)> table(setmntent("/proc/self/mounts", "re"), endmntent);
  mntent entry{};
  std::array<char, 16384> line{};
  while (table && getmntent_r(table.get(), &entry, line.data(), line.size()) != nullptr)
    mounts[entry.mnt_dir] = {entry.mnt_dir, entry.mnt_fsname, entry.mnt_type};
  return mounts;
}

const ListedMount* MountAbove(const std::map<std::string, ListedMount>& mounts, std::filesystem::path path) {
  for (;; path = path.parent_path()) {
    if (const auto found = mounts.find(path); found != mounts.end()) return &found->second;
    if (!path.has_relative_path()) return nullptr;
  }
}

bool IsLocalFileSystem(std::string_view type) {
  constexpr std::string_view kLocal[] = {"ext2", "ext3", "ext4",     "xfs",   "btrfs",
                                         "zfs",  "f2fs", "bcachefs", "tmpfs", "overlay"};
  return std::ranges::count(kLocal, type) != 0;
}

}  // namespace

std::optional<CairnMount> CairnMountHolding(const std::string& path) {
  constexpr int kMaxLinks = 40;
  if (!path.starts_with('/')) return std::nullopt;
  const auto mounts = ListMountsOfKernel();
  std::filesystem::path reached = path;
  std::deque<std::filesystem::path> rest(reached.begin(), reached.end());
  for (int links = 0; !rest.empty();) {
    const std::filesystem::path name = rest.front();
    rest.pop_front();
    if (name.empty() || name == ".") continue;
    reached = name == ".." ? reached.parent_path() : reached / name;
    const ListedMount* const mount = MountAbove(mounts, reached);
    if (mount != nullptr && !IsLocalFileSystem(mount->type)) continue;
    std::error_code error;
    const std::filesystem::path target = std::filesystem::read_symlink(reached, error);
    if (error || ++links > kMaxLinks) continue;
    reached = reached.parent_path();
    rest.insert(rest.begin(), target.begin(), target.end());
  }
  const ListedMount* const mount = MountAbove(mounts, reached);
  if (mount == nullptr || mount->type != "fuse.cairn") return std::nullopt;
  std::string_view source = mount->source;
  if (constexpr std::string_view kScheme = "cairn://"; source.starts_with(kScheme))
    source.remove_prefix(kScheme.size());
  return CairnMount{mount->point, std::string(source.substr(0, source.find_first_of(",/")))};
}

bool IsOfAnotherCluster(const CairnMount& mount, const std::string& cluster) {
  const auto probe = ProbeMaster(mount.master, 1000, nullptr);
  return probe.ok() && !probe->cluster_id().empty() && probe->cluster_id() != cluster;
}

}  // namespace cairn::discovery
