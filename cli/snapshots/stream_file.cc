#include "cli/snapshots/stream_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <utility>

#include "cli/copy/interruption.h"
#include "cli/copy/staged_file.h"
#include "cli/copy/streams.h"
#include "common/durable_files.h"

namespace cairn::cli {

StreamFile::~StreamFile() {
  if (fd_ >= 0) close(fd_);
  if (!temporary_path_.empty()) unlink(temporary_path_.c_str());
}

Status StreamFile::Adopt(int fd, const std::string& instead_of_terminal) {
  fd_ = fd;
  if (fd < 0) {
    const int error = errno;
    CAIRN_RETURN_IF_ERROR(CheckInterrupted());
    return ErrnoStatus(error, "open " + name_);
  }
  if (isatty(fd) == 0) return Status::Ok();
  return {StatusCode::kInvalidArgument,
          name_ + " is a terminal, and a stream is binary; " + instead_of_terminal};
}

Status StreamFile::OpenInput(const std::string& path) {
  const std::string advice = "name a file, or use a pipe";
  name_ = path == "-" ? "standard input" : path;
  return Adopt(path == "-" ? dup(STDIN_FILENO) : open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY), advice);
}

Status StreamFile::OpenOutput(const std::string& path) {
  const std::string advice = "use -o FILE or a pipe";
  if (path.empty()) return {StatusCode::kInvalidArgument, "-o needs a file name"};
  if (path == "-" || path == "/dev/stdout") {
    name_ = "standard output";
    return Adopt(dup(STDOUT_FILENO), advice);
  }
  name_ = path;
  if (struct stat present{}; stat(path.c_str(), &present) == 0) {
    if (!S_ISREG(present.st_mode)) return Adopt(open(path.c_str(), O_WRONLY | O_CLOEXEC | O_NOCTTY), advice);
    if (access(path.c_str(), W_OK) != 0) return Adopt(-1, advice);  // a rename would ignore the mode
  } else if (errno != ENOENT) {
    return Adopt(-1, advice);  // it may be a device or write-protected
  }
  std::error_code error;
  final_path_ = std::filesystem::weakly_canonical(std::filesystem::absolute(path, error), error).string();
  if (error) return ErrnoStatus(error.value(), "open " + path);
  std::string temporary = TemporaryName(final_path_);
  // Private, because it holds the files of all users.
  CAIRN_RETURN_IF_ERROR(
      Adopt(open(temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600), advice));
  temporary_path_ = std::move(temporary);
  return Status::Ok();
}

Result<size_t> StreamFile::Read(std::span<std::byte> buffer) const { return ReadStream(fd_, buffer, name_); }

Status StreamFile::Write(std::span<const std::byte> bytes) const { return WriteStream(fd_, bytes, name_); }

Status StreamFile::Publish() {
  if (fsync(fd_) != 0 && errno != EINVAL) return ErrnoStatus(errno, "sync " + name_);  // EINVAL: a pipe
  if (close(std::exchange(fd_, -1)) != 0) return ErrnoStatus(errno, "close " + name_);
  if (temporary_path_.empty()) return Status::Ok();
  if (std::rename(temporary_path_.c_str(), final_path_.c_str()) != 0)
    return ErrnoStatus(errno, "rename to " + name_);
  temporary_path_.clear();
  return SyncDirectory(std::filesystem::path(final_path_).parent_path().string());
}

}  // namespace cairn::cli
