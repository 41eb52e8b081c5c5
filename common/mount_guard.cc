#include "common/mount_guard.h"

#include <fcntl.h>
#include <mntent.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <climits>
#include <cstdio>
#include <filesystem>
#include <span>
#include <thread>

#include "common/checksum.h"
#include "common/daemon.h"
#include "common/escape.h"
#include "common/log.h"

namespace cairn {
namespace {

using Path = std::filesystem::path;

Path AbsolutePath(const Path& path) {
  std::error_code error;
  return (std::filesystem::absolute(path, error) / "").lexically_normal().parent_path();
}

Path ResolvedPath(const Path& path) {
  std::error_code error;
  const Path resolved = std::filesystem::weakly_canonical(path, error);
  return AbsolutePath(error ? path : resolved);
}

// By device, not by the mount table: systemd's sandbox turns every writable path into a bind mount.
bool BeginsFileSystem(const Path& path) {
  struct stat own{};
  struct stat parent{};
  if (!path.has_relative_path()) return true;
  // The dot triggers an automount.
  if (stat((path / ".").c_str(), &own) != 0) {
    // Another user's disk must not pass for a missing one. Opening it fails, and says why.
    if (errno != EACCES || stat(path.c_str(), &own) != 0) return errno == EACCES;
  }
  return stat(path.parent_path().c_str(), &parent) == 0 && own.st_dev != parent.st_dev;
}

// A mount point at or above the directory that fstab names and that is not mounted; empty: there is none.
Path MissingFstabMount(const std::string& fstab, const Path& directory) {
  FILE* const table = setmntent(fstab.c_str(), "re");
  if (table == nullptr) return {};
  Path missing;
  mntent entry{};
  std::array<char, 8192> line{};
  while (getmntent_r(table, &entry, line.data(), static_cast<int>(line.size())) != nullptr) {
    if (entry.mnt_dir[0] != '/') continue;
    // Not resolved: that would touch unrelated mounts, which may hang.
    const Path point = AbsolutePath(entry.mnt_dir);
    if (std::mismatch(point.begin(), point.end(), directory.begin(), directory.end()).first != point.end()) {
      continue;
    }
    std::error_code error;
    const bool bound = std::filesystem::equivalent(entry.mnt_fsname, point, error);
    if (!bound && !BeginsFileSystem(ResolvedPath(point))) missing = point;
  }
  endmntent(table);
  return missing;
}

std::string MountRecordPath(const std::string& records, const std::string& directory) {
  const Path path = AbsolutePath(directory);
  return fmt::format("{}/{}-{:08x}", records, path.filename().string().substr(0, 64),
                     Crc32c(std::as_bytes(std::span(path.native()))));
}

// Root reads it too, and the daemon's user could plant a link or a pipe there.
Path RecordedMount(const std::string& record) {
  const int file = open(record.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
  if (file < 0) return {};
  std::string point(PATH_MAX, '\0');
  if (pread(file, point.data(), point.size(), 0) < 0) point.clear();
  close(file);
  return point.substr(0, point.find('\0'));
}

}  // namespace

Status MountGuard::Check(const std::string& directory) const {
  if (records.empty()) return Status::Ok();
  std::error_code error;
  for (std::filesystem::directory_iterator it(directory, error), end; !error && it != end;
       it.increment(error)) {
    // A chunkserver whose disk was unmounted under it leaves this file in the mount point when it stops.
    if (it->path().filename() != "STATE") return Status::Ok();
  }
  const auto refuse = [&](const Path& point, const std::string& source) {
    return Status(
        StatusCode::kIoError,
        fmt::format("data directory {} is empty and {} is not mounted: mount it and restart. To use "
                    "the directory without that mount, remove {}",
                    directory, point.string(), source));
  };
  for (const Path& path : {AbsolutePath(directory), ResolvedPath(directory)}) {
    const Path point = MissingFstabMount(fstab, path);
    if (!point.empty()) return refuse(point, "its line from " + fstab);
  }
  const std::string record = MountRecordPath(records, directory);
  const Path point = RecordedMount(record);
  return point.empty() || BeginsFileSystem(point) ? Status::Ok() : refuse(point, record);
}

void MountGuard::Await(const std::vector<std::string>& directories) const {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(wait_s);
  for (const std::string& directory : directories) {
    for (bool told = false; std::chrono::steady_clock::now() < deadline && !Check(directory).ok();
         told = true) {
      if (!told)
        std::fprintf(stderr, "waiting up to %d s for the disk of %s to be mounted\n", wait_s,
                     EscapeLine(directory).c_str());
      std::this_thread::sleep_for(std::chrono::milliseconds(200));
    }
  }
}

void MountGuard::Remember(const std::string& directory) const {
  if (records.empty()) return;
  Path point = ResolvedPath(directory);
  if (const Path missing = MissingFstabMount(fstab, point); !missing.empty()) {
    CAIRN_LOG(Warning, "{} holds data although {} is not mounted, so it fills the file system underneath",
              directory, missing.string());
  }
  // A btrfs subvolume has a device number too. It is absent or plain while its disk is not mounted.
  while (!BeginsFileSystem(point)) point = point.parent_path();
  const std::string record = MountRecordPath(records, directory);
  if (RecordedMount(record) == point) return;
  std::error_code error;
  std::filesystem::create_directories(records, error);
  if (const Status written = WriteFileAtomically(record, point.string()); !written.ok()) {
    CAIRN_LOG(Warning, "the mount point of {} is not remembered: {}", directory, written.message());
  }
}

}  // namespace cairn
