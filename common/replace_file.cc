#include "common/replace_file.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "common/durable_files.h"

namespace cairn {
namespace {

// These two return 0 or an errno.
int FillTemporary(int fd, std::string_view content, const ReplaceFileOptions& options) {
  if (options.prepare && options.prepare(fd) != 0) return errno;
  while (!content.empty()) {
    const ssize_t wrote = write(fd, content.data(), content.size());
    if (wrote < 0 && errno == EINTR) continue;
    if (wrote <= 0) return wrote < 0 ? errno : ENOSPC;
    content.remove_prefix(static_cast<size_t>(wrote));
  }
  return (options.sync_file ? options.sync_file(fd) : fsync(fd)) == 0 ? 0 : errno;
}

int InstallTemporary(const std::string& temporary, const std::string& path,
                     const ReplaceFileOptions& options) {
  if (!options.keep_existing) return rename(temporary.c_str(), path.c_str()) == 0 ? 0 : errno;
  // Not every file system has RENAME_NOREPLACE.
  if (link(temporary.c_str(), path.c_str()) != 0 && errno != EEXIST) return errno;
  unlink(temporary.c_str());
  return 0;
}

}  // namespace

Status ReplaceFile(const std::string& path, std::string_view content, const ReplaceFileOptions& options) {
  std::string temporary = path + (options.temporary ? options.temporary->suffix : ".XXXXXX");
  const int fd = options.temporary ? open(temporary.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC,
                                          options.temporary->mode)
                                   : mkostemp(temporary.data(), O_CLOEXEC);
  if (fd < 0) return ErrnoStatus(errno, "create " + path);
  int error = FillTemporary(fd, content, options);
  close(fd);
  if (error == 0) error = InstallTemporary(temporary, path, options);
  if (error != 0) {
    unlink(temporary.c_str());
    return ErrnoStatus(error, "write " + path);
  }
  std::string directory = std::filesystem::path(path).parent_path();
  if (directory.empty()) directory = ".";
  if (!options.sync_directory) return SyncDirectory(directory);
  if (options.sync_directory(directory) != 0) return ErrnoStatus(errno, "fsync of directory " + directory);
  return Status::Ok();
}

}  // namespace cairn
