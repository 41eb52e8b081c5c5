#include "master/store/rocksdb_log_space.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "master/store/rocksdb_full_disk.h"

namespace cairn::master::internal {
namespace {

using rocksdb::IODebugContext;
using rocksdb::IOStatus;

constexpr uint64_t kSpareAheadBytes = 1 << 20;

// Makes room for `bytes` behind the end of a file. False only if the disk is full: the write itself reports
// other faults.
bool Allocate(int fd, uint64_t bytes, uint64_t ahead_bytes) {
  struct stat file{};
  if (fstat(fd, &file) != 0 || file.st_blocks * S_BLKSIZE >= file.st_size + static_cast<off_t>(bytes))
    return true;
  const auto allocate = [&](uint64_t length) {
    int result = 0;
    do {
      result = fallocate(fd, FALLOC_FL_KEEP_SIZE, file.st_size, static_cast<off_t>(length));
    } while (result != 0 && errno == EINTR);
    return result == 0 || (errno != ENOSPC && errno != EDQUOT);
  };
  return allocate(bytes + ahead_bytes) || allocate(bytes);
}

}  // namespace

LogSpace::LogSpace(const std::shared_ptr<rocksdb::FileSystem>& base, std::string directory,
                   uint64_t ahead_bytes)
    : FileSystemWrapper(base),
      directory_(std::move(directory)),
      spare_path_(directory_ + "/SPARE"),
      ahead_bytes_(ahead_bytes) {}

LogSpace::~LogSpace() {
  const MutexLock lock(mu_);
  CloseFiles();
}

rocksdb::Status LogSpace::Reserve(uint64_t batch_bytes) {
  // With the headers of the record's fragments, and the file system's own blocks, which st_blocks includes.
  const uint64_t bytes = batch_bytes + batch_bytes / 1024 + (64 << 10);
  const MutexLock lock(mu_);
  if (spare_ < 0) spare_ = open(spare_path_.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
  const bool spare_has_room =
      spare_ >= 0 ? Allocate(spare_, bytes, kSpareAheadBytes) : errno != ENOSPC && errno != EDQUOT;
  if (log_ < 0) log_ = open(log_path_.c_str(), O_WRONLY | O_CLOEXEC);
  if (spare_has_room && Allocate(log_, bytes, ahead_bytes_)) return rocksdb::Status::OK();
  return rocksdb::Status::NoSpace("While allocating", log_path_);
}

IOStatus LogSpace::NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                   std::unique_ptr<rocksdb::FSWritableFile>* file, IODebugContext* debug) {
  if (!path.ends_with(".log") || !IsFileOfStore(path, directory_))
    return target()->NewWritableFile(path, options, file, debug);
  rocksdb::FileOptions reserved = options;
  reserved.allow_fallocate = false;  // on tmpfs, one that fails releases what was reserved
  const MutexLock lock(mu_);
  const bool took_spare =
      spare_ >= 0 && target()->ReuseWritableFile(path, spare_path_, reserved, file, debug).ok();
  IOStatus status = took_spare ? IOStatus::OK() : target()->NewWritableFile(path, reserved, file, debug);
  if (!status.ok()) return status;
  CloseFiles();
  log_path_ = path;
  return status;
}

void LogSpace::CloseFiles() {
  for (const int fd : {std::exchange(log_, -1), std::exchange(spare_, -1)}) {
    if (fd >= 0) close(fd);
  }
}

}  // namespace cairn::master::internal
