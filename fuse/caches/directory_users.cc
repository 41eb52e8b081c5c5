#include "fuse/caches/directory_users.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include <cctype>
#include <filesystem>

namespace cairn::fuse {

void DirectoryUsers::Opened(InodeId directory) {
  const MutexLock lock(mu_);
  ++open_[directory];
}

void DirectoryUsers::Closed(InodeId directory) {
  const MutexLock lock(mu_);
  const auto found = open_.find(directory);  // not if it was opened before a restart
  if (found != open_.end() && --found->second == 0) open_.erase(found);
}

bool DirectoryUsers::Any(InodeId directory, const std::string& device) {
  if (const MutexLock lock(mu_); open_.contains(directory)) return true;
  std::error_code error;
  for (std::filesystem::directory_iterator process("/proc", error), end; process != end;
       process.increment(error)) {
    if (std::isdigit(process->path().filename().native()[0]) == 0) continue;
    // The kernel answers this from its cache, without a request to any mount.
    struct statx place{};
    if (statx(AT_FDCWD, (process->path() / "cwd").c_str(), AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, STATX_INO,
              &place) == 0 &&
        place.stx_ino == directory.value() &&
        fmt::format("{}:{}", place.stx_dev_major, place.stx_dev_minor) == device)
      return true;
  }
  return false;
}

}  // namespace cairn::fuse
