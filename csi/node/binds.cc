#include "csi/node/binds.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <filesystem>
#include <utility>

#include "common/input_text.h"
#include "common/net/unique_fd.h"
#include "csi/rpc/volume_id.h"
#include "fuse/mountpoint.h"

namespace cairn::csi {
namespace {

struct BindSource {
  std::string path;  // in the cluster
  UniqueFd directory;
  struct stat info{};
};

// Opens one path component and follows no symbolic link, so that a pod cannot redirect the lookup.
Status Descend(const std::string& name, const std::string& device, BindSource* source) {
  UniqueFd below(openat(source->directory.fd(), name.c_str(), O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  const int error = below && fstat(below.fd(), &source->info) == 0 ? 0 : errno;
  if (error == ENOENT && source->path.empty())
    return {StatusCode::kNotFound,
            "this node was granted no volume " + QuoteInput(name) + ": see `cairn volume grant`"};
  source->path += "/" + name;
  if (error == ENOTDIR) return {StatusCode::kInvalidArgument, source->path + " is a file or a symbolic link"};
  if (error != 0) return ErrnoStatus(error, source->path);
  source->directory = std::move(below);
  if (fmt::format("{}:{}", major(source->info.st_dev), minor(source->info.st_dev)) == device)
    return Status::Ok();
  return {StatusCode::kUnavailable, source->path + " is not on the node's mount of Cairn"};
}

Result<BindSource> OpenSource(const fuse::MountInfo& mount, const std::string& id) {
  std::optional<Item> claim;
  if (!id.starts_with('/')) {
    CAIRN_ASSIGN_OR_RETURN(claim, ParseItemId(id, kClaims));
  }
  CAIRN_ASSIGN_OR_RETURN(const auto names, ParseStaticId(claim ? claim->Path() : id));
  BindSource source{.directory = UniqueFd(open(mount.mountpoint.c_str(), O_PATH | O_CLOEXEC))};
  for (const std::string& name : names) CAIRN_RETURN_IF_ERROR(Descend(name, mount.device, &source));
  if (claim && source.info.st_ino != claim->inode.value())
    return Status(StatusCode::kNotFound, source.path + " was replaced");
  if (claim) CAIRN_RETURN_IF_ERROR(Descend(kData, mount.device, &source));
  return source;
}

// Changes only the top directory: new files inherit the group, and a walk would delay every start.
Status GiveToGroup(const BindSource& source, uint32_t group) {
  const std::string path = "/proc/self/fd/" + std::to_string(source.directory.fd());
  const mode_t mode = source.info.st_mode | S_ISGID | S_IRWXG;
  if (source.info.st_gid == group && source.info.st_mode == mode) return Status::Ok();
  if (chown(path.c_str(), -1, group) == 0 && chmod(path.c_str(), mode & ALLPERMS) == 0) return Status::Ok();
  return ErrnoStatus(errno, "giving " + source.path + " to the fsGroup");
}

// Every bind has nosuid and nodev.
uint64_t OptionalFlagsOf(const fuse::MountInfo& mount) {
  return (mount.options.starts_with("ro") ? MOUNT_ATTR_RDONLY : 0) |
         (mount.options.find(",noexec") != std::string::npos ? MOUNT_ATTR_NOEXEC : 0);
}

// The flags are set before it is attached, because a remount would not reach the kubelet's namespace.
Status Attach(const BindSource& source, const Bind& bind) {
  if (mkdir(bind.target.c_str(), 0) != 0 && errno != EEXIST) return ErrnoStatus(errno, bind.target);
  mount_attr wanted{.attr_set = bind.flags, .propagation = MS_PRIVATE};
  const UniqueFd tree(
      open_tree(source.directory.fd(), "", OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_EMPTY_PATH));
  if (tree && mount_setattr(tree.fd(), "", AT_EMPTY_PATH, &wanted, sizeof wanted) == 0 &&
      move_mount(tree.fd(), "", AT_FDCWD, bind.target.c_str(), MOVE_MOUNT_F_EMPTY_PATH) == 0)
    return Status::Ok();
  return ErrnoStatus(errno, "binding " + bind.target + ", which needs Linux 5.12 and a privileged container");
}

}  // namespace

Result<std::string> ResolveTarget(const std::string& target) {
  const std::filesystem::path path = (std::filesystem::path(target) / "").lexically_normal().parent_path();
  std::error_code error;
  const std::filesystem::path parent = std::filesystem::weakly_canonical(path.parent_path(), error);
  if (!error && path.is_absolute() && path.has_filename()) return (parent / path.filename()).string();
  return Status(StatusCode::kInvalidArgument,
                QuoteInput(target) + " is not an absolute path that can be reached");
}

std::string ObstacleAt(const std::string& path) {
  if (fuse::FindMount(path).value_or(fuse::MountInfo()).type != fuse::kMountType)
    return "Cairn is not mounted";
  const Result<fuse::MountState> state = fuse::ProbeMount(path, kProbeMs);
  if (!state.ok()) return state.status().message();
  if (*state == fuse::MountState::kHanging) return "the mount of Cairn waits for its cluster";
  return *state == fuse::MountState::kAlive ? "" : "the mount of Cairn was lost";
}

Status MakeBind(const std::string& mountpoint, const Bind& bind) {
  const fuse::MountInfo mount = fuse::FindMount(mountpoint).value_or(fuse::MountInfo());
  if (const std::string why = ObstacleAt(mountpoint); !why.empty())
    return {StatusCode::kUnavailable, why + ": see the log of this node's mount pod"};
  CAIRN_ASSIGN_OR_RETURN(const BindSource source, OpenSource(mount, bind.volume_id));
  const bool read_only = (bind.flags & MOUNT_ATTR_RDONLY) != 0;
  if (const auto present = fuse::FindMount(bind.target)) {
    if (present->type != fuse::kMountType || present->root != source.path)
      return {StatusCode::kAlreadyExists, "something else is mounted at " + bind.target};
    // A bind inherits the flags of the node's mount. One that was lost may have had another noexec.
    const bool lost = present->device != mount.device;
    const uint64_t compared = MOUNT_ATTR_RDONLY | (lost ? 0 : MOUNT_ATTR_NOEXEC);
    if ((OptionalFlagsOf(*present) & compared) != ((bind.flags | OptionalFlagsOf(mount)) & compared))
      return {StatusCode::kAlreadyExists,
              "the volume is mounted at " + bind.target + " with other flags: " + present->options};
    if (!lost) return Status::Ok();
    CAIRN_RETURN_IF_ERROR(RemoveBind(bind.target));
  }
  if (bind.group && !read_only && !bind.volume_id.starts_with('/'))
    CAIRN_RETURN_IF_ERROR(GiveToGroup(source, *bind.group));
  return Attach(source, bind);
}

Status RemoveBind(const std::string& target) {
  while (fuse::FindMount(target).value_or(fuse::MountInfo()).type == fuse::kMountType)
    CAIRN_RETURN_IF_ERROR(fuse::Unmount(target, {.lazy = true}));
  return rmdir(target.c_str()) == 0 || errno == ENOENT ? Status::Ok() : ErrnoStatus(errno, target);
}

}  // namespace cairn::csi
