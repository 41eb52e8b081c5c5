#include <sys/mount.h>
#include <fmt/format.h>
#include <fnmatch.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <optional>

#include "cli/core/config.h"
#include "cli/core/mount_query.h"
#include "cli/local/cluster.h"
#include "cli/local/mount_exit.h"
#include "cli/local/up.h"
#include "common/escape.h"
#include "fuse/mountpoint.h"

namespace cairn::cli {
namespace {

bool IsOfLocalCluster(const std::string& name) {
  constexpr const char* kNames =
      "@(master*([0-9])|cs+([0-9])|etcd+([0-9])|etcdctl|mount|s3|s3.env|lock|console-url|cluster-key|metrics-targets.json)"
      "*(.@(id|pid|address|log|err|console-url|deleting|new|tmp|+([0-9])|before-*))";
  return fnmatch(kNames, name.c_str(), FNM_EXTMATCH) == 0;
}

// A name proves nothing: a server refuses a directory that already holds somebody's files.
bool WasUsedByServer(const std::filesystem::path& directory) {
  std::error_code error;
  if (!std::filesystem::is_directory(directory, error) || directory.has_extension()) return true;
  for (const char* mark : {"meta/IDENTITY", "admin-token", "IDENTITY", "member/snap"}) {
    if (std::filesystem::exists(directory / mark, error)) return true;
  }
  return std::filesystem::is_empty(directory, error);
}

Status RemoveWithinFileSystem(const std::string& path) {
  std::error_code error;
  struct stat top{}, below{};
  if (lstat(path.c_str(), &top) == 0 && S_ISDIR(top.st_mode)) {
    for (std::filesystem::recursive_directory_iterator it(path, error), end; !error && it != end; it.increment(error)) {
      // On overlayfs, only directories have the device of their mount.
      if (lstat(it->path().c_str(), &below) == 0 && S_ISDIR(below.st_mode) && below.st_dev != top.st_dev)
        return {StatusCode::kIoError, it->path().string() + " is another file system; unmount it and repeat the command"};
    }
  }
  std::filesystem::remove_all(path, error);
  return error ? Status(StatusCode::kIoError, "remove " + path + ": " + error.message()) : Status::Ok();
}

}  // namespace

Status PurgeLocalCluster(const std::string& directory) {
  std::error_code error;
  // The directory may have had folders of these names before it had a cluster.
  for (const char* name : {"data", "log", "run"}) {
    const std::string folder = directory + "/" + name;
    for (const auto& entry : std::filesystem::directory_iterator(folder, error)) {
      if (IsOfLocalCluster(entry.path().filename()) && WasUsedByServer(entry.path()))
        CAIRN_RETURN_IF_ERROR(RemoveWithinFileSystem(entry.path()));
    }
    rmdir(folder.c_str());
  }
  for (const char* name : {"/etcd-tls/", "/etcd-tls.new/"}) {
    for (const char* file : {"ca.pem", "cert.pem", "key.pem"}) std::filesystem::remove(directory + name + file, error);
    rmdir((directory + name).c_str());
  }
  CAIRN_RETURN_IF_ERROR(RemoveWithinFileSystem(directory + "/cluster.json"));
  std::filesystem::remove(directory, error);  // only if nothing of the user's own is left in it
  return Status::Ok();
}

Status RunDown(Context& context, const DownOptions& options) {
  if (options.purge && !options.only.empty()) {
    return {StatusCode::kInvalidArgument, "--purge removes the whole cluster; it does not go with --only"};
  }
  CAIRN_ASSIGN_OR_RETURN(LocalLayout layout, LocalLayout::Load(LocalDirectory(context)));
  if (!options.only.empty() && layout.Find(options.only) == nullptr) {
    return {StatusCode::kInvalidArgument, "there is no part '" + options.only + "' in " + layout.directory()};
  }
  if (options.purge && !options.yes) {
    CAIRN_RETURN_IF_ERROR(Confirm(context, "This removes the local cluster in " + EscapeLine(layout.directory()) + " with ALL DATA stored in it."));
  }
  const std::string directory = layout.directory();
  {
    LocalCluster cluster(context, std::move(layout));
    CAIRN_RETURN_IF_ERROR(cluster.Lock());
    // The mount first (it flushes to the chunkservers), the masters and their etcd last.
    Status first_error;
    for (const PartKind kind : {PartKind::kMount, PartKind::kGateway, PartKind::kChunkserver, PartKind::kMaster, PartKind::kEtcd}) {
      for (const LocalPart& part : cluster.layout().parts()) {
        if (part.kind != kind || (!options.only.empty() && options.only != part.name)) continue;
        Status stopped = cluster.Stop(part, options.force || options.purge);
        // Chunkservers must not go away under a mount that still has data to flush.
        if (!stopped.ok() && kind == PartKind::kMount) {
          return stopped.WithContext("nothing was stopped (--force detaches a mount that is in use)");
        }
        if (!stopped.ok() && first_error.ok()) first_error = std::move(stopped);
      }
    }
    CAIRN_RETURN_IF_ERROR(first_error);
  }
  if (options.purge) {
    CAIRN_RETURN_IF_ERROR(PurgeLocalCluster(directory));
    const bool rest = access(directory.c_str(), F_OK) == 0;
    *context.out << "Removed " << EscapeLine(directory) << (rest ? ", except for files that are not the cluster's" : "") << std::endl;
  }
  return Status::Ok();
}

Status RunUmount(Context& context, const std::string& mountpoint, bool lazy) {
  std::error_code error;
  // Not canonical(): it asks the mount itself, which may be dead.
  std::string path = std::filesystem::absolute(mountpoint, error).lexically_normal().string();
  while (path.size() > 1 && path.ends_with('/')) path.pop_back();
  auto mounted = fuse::FindMount(path);
  if (!mounted) {
    const auto parent = std::filesystem::weakly_canonical(std::filesystem::path(path).parent_path(), error);
    if (!error) path = (parent / std::filesystem::path(path).filename()).string();
    mounted = fuse::FindMount(path);
  }
  if (!mounted) return {StatusCode::kInvalidArgument, mountpoint + ": nothing is mounted there"};
  if (mounted->type != fuse::kMountType) {
    return {StatusCode::kInvalidArgument,
            mountpoint + ": is a mount of type " + mounted->type + ", not of Cairn"};
  }
  if (lazy) return fuse::Unmount(path, {.lazy = true});
  const MountExit exit(mounted->device);
  const Status unmounted = fuse::Unmount(path, {});
  if (unmounted.ok()) {
    // The exit code says whether the mount is gone, also without servers.
    if (const Status written = exit.Await(); !written.ok()) *context.err << EscapeLine(path) << ": unmounted, but " << EscapeLine(written.message()) << "\n";
  }
  if (unmounted.code() != StatusCode::kBusy) return unmounted;
  CAIRN_ASSIGN_OR_RETURN(const auto state, fuse::ProbeMount(path, 5'000));
  if (state == fuse::MountState::kAlive) return unmounted;
  const std::string abort = "/sys/fs/fuse/connections/" + mounted->device.substr(mounted->device.find(':') + 1) + "/abort";
  if (AskMount(mounted->device).code() == StatusCode::kCancelled) {
    if (umount2(path.c_str(), UMOUNT_NOFOLLOW | MNT_FORCE | MNT_DETACH) == 0) return Status::Ok();
    std::ofstream(abort) << 1;  // which its owner may
  }
  // Its users wait for servers that do not answer, and cannot leave: it goes out of their way.
  CAIRN_RETURN_IF_ERROR(fuse::Unmount(path, {.lazy = true}));
  *context.err << EscapeLine(path) << ": it is in use and does not answer; detached, it ends when its last user is gone\n";
  if (state == fuse::MountState::kHanging) *context.err << "To fail their calls now, write 1 to " << abort << "\n";
  return Status::Ok();
}

}  // namespace cairn::cli
