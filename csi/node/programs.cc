#include "csi/node/programs.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/mount.h>
#include <sys/statvfs.h>

#include <fstream>
#include <set>
#include <vector>

#include "cli/core/process.h"
#include "common/daemon.h"
#include "common/durable_files.h"
#include "common/net/unique_fd.h"
#include "csi/rpc/volume_id.h"
#include "fuse/mountpoint.h"

namespace cairn::csi {
namespace {

namespace fs = std::filesystem;

constexpr char kMountProgram[] = "bin/cairn-mount";

UniqueFd LockPrograms(const fs::path& directory) {
  UniqueFd lock(open(directory.c_str(), O_RDONLY | O_CLOEXEC));
  (void)flock(lock.fd(), LOCK_EX);
  return lock;
}

// The name is derived from the content, since an image may be rebuilt with a fixed library alone.
std::string ReleaseName(const fs::path& release) {
  std::set<fs::path> files{release / kMountProgram};
  if (fs::exists(release / "lib")) files.insert(fs::directory_iterator(release / "lib"), {});
  std::string name;
  std::string piece(1 << 20, '\0');
  for (const fs::path& path : files) {
    for (std::ifstream file(path, std::ios::binary); file.read(piece.data(), std::ssize(piece)).gcount() > 0;)
      name = DirectoryNameFor("/" + name + piece.substr(0, file.gcount()));
  }
  return name;
}

}  // namespace

Result<std::string> Programs::InstallOwn(bool wanted) const try {
  CAIRN_ASSIGN_OR_RETURN(const fs::path binaries, cli::BinaryDirectory());
  const fs::path release = binaries.parent_path();
  const fs::path copy = directory_ / ReleaseName(release);
  const UniqueFd lock = LockPrograms(directory_);
  if (!fs::exists(copy / kMountProgram)) {
    const fs::path unfinished = directory_ / "unfinished";
    fs::remove_all(unfinished);
    fs::create_directories(unfinished / "bin");
    fs::copy(release / kMountProgram, unfinished / "bin");
    if (fs::exists(release / "lib")) fs::copy(release / "lib", unfinished / "lib");
    CAIRN_RETURN_IF_ERROR(SyncTree(unfinished));
    fs::rename(unfinished, copy);
  }
  if (wanted) CAIRN_RETURN_IF_ERROR(WriteFileAtomically(directory_ / "wanted", copy / kMountProgram));
  return (copy / kMountProgram).string();
} catch (const fs::filesystem_error& error) {
  return Status(StatusCode::kIoError, error.what());
}

Status Programs::AllowExecution() const {
  struct statvfs system{};
  if (statvfs(directory_.c_str(), &system) != 0) return ErrnoStatus(errno, directory_.string());
  if ((system.f_flag & ST_NOEXEC) == 0) return Status::Ok();
  // In a pod the state directory is a mount of its own. A change of its flags, unlike a new bind, does not
  // reach the node. Any wider mount is not the driver's to change.
  const fs::path state = directory_.parent_path();
  const fs::path top = !fuse::FindMount(directory_) && fuse::FindMount(state) ? state : directory_;
  mount_attr wanted{.attr_clr = MOUNT_ATTR_NOEXEC};
  if ((fuse::FindMount(top) || mount(top.c_str(), top.c_str(), nullptr, MS_BIND, nullptr) == 0) &&
      mount_setattr(AT_FDCWD, top.c_str(), 0, &wanted, sizeof wanted) == 0)
    return Status::Ok();
  return ErrnoStatus(errno, "lifting noexec from " + top.string() + " (or choose another stateDirectory)");
}

std::string Programs::Wanted() const {
  const Result<std::string> path = ReadSmallFile(directory_ / "wanted");
  return path.ok() ? *path : "";
}

void Programs::RemoveAllBut(const std::string& running) const {
  const UniqueFd lock = LockPrograms(directory_);
  std::error_code error;
  for (const fs::path& release : std::vector<fs::path>(fs::directory_iterator(directory_, error), {})) {
    if (!fs::is_directory(release, error) || release / kMountProgram == running ||
        release / kMountProgram == Wanted())
      continue;
    fs::rename(release, directory_ / "unfinished", error);  // a partly deleted release must not be used
    fs::remove_all(directory_ / "unfinished", error);
  }
}

}  // namespace cairn::csi
