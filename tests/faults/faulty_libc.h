// Fails calls of the C library with EIO, if their file has kLocalMarker in its path. CMakeLists.txt gives
// the linker a --wrap for each CAIRN_WRAP. Only one source of a program may include this.
//
// Thread-safety: any thread.
#pragma once

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>

#include "tests/faults/injector.h"

namespace cairn::fault_test {

inline constexpr const char* kLocalMarker = "/faulty-disk";

inline bool LocalCallFails(const char* call, const char* path, const char* xattr = nullptr) {
  if (std::strstr(path, kLocalMarker) == nullptr) return false;
  if (!Injector::Get().Fails(xattr == nullptr ? call : std::string(call) + " " + xattr, path)) return false;
  errno = EIO;
  return true;
}

// Allocates nothing for other files, since it also runs between fork and exec.
inline bool LocalCallFails(const char* call, int fd) {
  std::array<char, 512> link{}, path{};
  (void)std::snprintf(link.data(), link.size(), "/proc/self/fd/%d", fd);
  return readlinkat(AT_FDCWD, link.data(), path.data(), path.size() - 1) > 0 &&
         LocalCallFails(call, path.data());
}

}  // namespace cairn::fault_test

// NOLINTBEGIN: the linker prescribes the names
#define CAIRN_WRAP(call, Type, failure, parameters, arguments, ...)                                   \
  extern "C" Type __real_##call parameters;                                                           \
  extern "C" Type __wrap_##call parameters {                                                          \
    return cairn::fault_test::LocalCallFails(#call, __VA_ARGS__) ? failure : __real_##call arguments; \
  }

CAIRN_WRAP(close, int, (__real_close(fd), -1), (int fd), (fd), fd)
CAIRN_WRAP(access, int, -1, (const char* path, int mode), (path, mode), path)
CAIRN_WRAP(chmod, int, -1, (const char* path, mode_t mode), (path, mode), path)
CAIRN_WRAP(faccessat, int, -1, (int at, const char* path, int mode, int flags), (at, path, mode, flags), path)
CAIRN_WRAP(flock, int, -1, (int fd, int operation), (fd, operation), fd)
CAIRN_WRAP(fstat64, int, -1, (int fd, struct stat64* info), (fd, info), fd)
CAIRN_WRAP(fsync, int, -1, (int fd), (fd), fd)
CAIRN_WRAP(ftruncate64, int, -1, (int fd, off_t size), (fd, size), fd)
CAIRN_WRAP(getxattr, ssize_t, -1, (const char* path, const char* name, void* value, size_t size),
           (path, name, value, size), path, name)
CAIRN_WRAP(lchown, int, -1, (const char* path, uid_t uid, gid_t gid), (path, uid, gid), path)
CAIRN_WRAP(lgetxattr, ssize_t, -1, (const char* path, const char* name, void* value, size_t size),
           (path, name, value, size), path, name)
CAIRN_WRAP(link, int, -1, (const char* from, const char* path), (from, path), path)
CAIRN_WRAP(listxattr, ssize_t, -1, (const char* path, char* names, size_t size), (path, names, size), path)
CAIRN_WRAP(llistxattr, ssize_t, -1, (const char* path, char* names, size_t size), (path, names, size), path)
CAIRN_WRAP(lremovexattr, int, -1, (const char* path, const char* name), (path, name), path, name)
CAIRN_WRAP(lseek64, off_t, -1, (int fd, off_t offset, int whence), (fd, offset, whence), fd)
CAIRN_WRAP(lsetxattr, int, -1,
           (const char* path, const char* name, const void* value, size_t size, int flags),
           (path, name, value, size, flags), path, name)
CAIRN_WRAP(lstat64, int, -1, (const char* path, struct stat64* info), (path, info), path)
CAIRN_WRAP(mkdir, int, -1, (const char* path, mode_t mode), (path, mode), path)
CAIRN_WRAP(mknod, int, -1, (const char* path, mode_t mode, dev_t device), (path, mode, device), path)
CAIRN_WRAP(open64, int, -1, (const char* path, int flags, mode_t mode), (path, flags, mode), path)
CAIRN_WRAP(opendir, DIR*, nullptr, (const char* path), (path), path)
CAIRN_WRAP(pread64, ssize_t, -1, (int fd, void* bytes, size_t size, off_t offset), (fd, bytes, size, offset),
           fd)
CAIRN_WRAP(pwrite64, ssize_t, -1, (int fd, const void* bytes, size_t size, off_t offset),
           (fd, bytes, size, offset), fd)
CAIRN_WRAP(read, ssize_t, -1, (int fd, void* bytes, size_t size), (fd, bytes, size), fd)
CAIRN_WRAP(readdir64, dirent64*, nullptr, (DIR * directory), (directory), dirfd(directory))
CAIRN_WRAP(readlink, ssize_t, -1, (const char* path, char* target, size_t size), (path, target, size), path)
CAIRN_WRAP(rename, int, -1, (const char* from, const char* path), (from, path), path)
CAIRN_WRAP(renameat2, int, -1, (int from_at, const char* from, int at, const char* path, unsigned flags),
           (from_at, from, at, path, flags), path)
CAIRN_WRAP(rmdir, int, -1, (const char* path), (path), path)
CAIRN_WRAP(stat64, int, -1, (const char* path, struct stat64* info), (path, info), path)
CAIRN_WRAP(statvfs64, int, -1, (const char* path, struct statvfs64* space), (path, space), path)
CAIRN_WRAP(symlink, int, -1, (const char* from, const char* path), (from, path), path)
CAIRN_WRAP(syncfs, int, -1, (int fd), (fd), fd)
CAIRN_WRAP(unlink, int, -1, (const char* path), (path), path)
CAIRN_WRAP(utimensat, int, -1, (int at, const char* path, const timespec* times, int flags),
           (at, path, times, flags), path)
CAIRN_WRAP(write, ssize_t, -1, (int fd, const void* bytes, size_t size), (fd, bytes, size), fd)
// NOLINTEND
