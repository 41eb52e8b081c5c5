// Keeps a server's files from the other users of its machine. Group access is left to the operator.
//
// Thread-safety: CreateFilesPrivately before other threads start; the others on any thread.
#pragma once

#include <sys/stat.h>
#include <unistd.h>

#include <optional>
#include <string>

namespace cairn {

inline std::optional<mode_t> inherited_umask;  // per process, like the umask itself

// For all that this process creates from now on. RocksDB has no other way to set its files' modes.
inline void CreateFilesPrivately() {
  inherited_umask = umask(S_IRWXO);
  umask(*inherited_umask | S_IRWXO);
}

// Exempts a new pid or address file, which other users' scripts read.
inline void PublishFile(int fd) {
  if (inherited_umask) (void)fchmod(fd, 0644 & ~*inherited_umask);
}

// For a directory that an earlier release created. Best effort: it may be absent, read-only or not ours.
inline void CloseToOthers(const std::string& directory) {
  struct stat info{};
  if (stat(directory.c_str(), &info) == 0 && (info.st_mode & S_IRWXO) != 0)
    (void)chmod(directory.c_str(), info.st_mode & ALLPERMS & ~S_IRWXO);
}

// Kubernetes opens every file of a volume to the pod's fsGroup, and makes its directories set-gid. A secret
// that was opened in any other way stays so, and is refused.
inline void UndoVolumeGroup(const std::string& secret) {
  struct stat file{};
  struct stat directory{};
  if (lstat(secret.c_str(), &file) == 0 && file.st_mode == (S_IFREG | 0660) && file.st_uid == geteuid() &&
      stat((secret.substr(0, secret.rfind('/') + 1) + ".").c_str(), &directory) == 0 &&
      (directory.st_mode & S_ISGID) != 0)
    (void)chmod(secret.c_str(), 0600);
}

}  // namespace cairn
