// The local file system as one side of a copy.
#include <dirent.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstdio>
#include <filesystem>
#include <map>
#include <mutex>
#include <thread>

#include "cli/copy/destination.h"
#include "cli/copy/interruption.h"
#include "cli/copy/streams.h"
#include "cli/copy/tree.h"
#include "cli/local/up.h"
#include "common/net/socket.h"

namespace cairn::cli {
namespace {

using client::FileType;

// With the codes that a copy acts on.
Status LocalError(int error, const std::string& what) {
  Status status = ErrnoStatus(error, what);
  switch (error) {
    case ELOOP:
      return {StatusCode::kLoop, status.message()};
    case ENAMETOOLONG:
      return {StatusCode::kNameTooLong, status.message()};
    case EXDEV:
      return {StatusCode::kCrossDevice, status.message()};
    case EROFS:
      return {StatusCode::kReadOnly, status.message()};
    case ENOTSUP:
    case EINVAL:   // an owner outside this user namespace
    case ETXTBSY:  // writing to a running program
    case EBUSY:    // renaming over a bind mount
    case ENXIO:    // opening a socket
      return {StatusCode::kNotSupported, status.message()};
    default:
      return status;
  }
}

// A blocking call on a pipe could not be interrupted.
int NonBlockingIfPipe(const std::string& path) {
  struct stat info {};
  return stat(path.c_str(), &info) == 0 && S_ISFIFO(info.st_mode) ? O_NONBLOCK : 0;
}

FileType TypeOf(mode_t mode) {
  switch (mode & S_IFMT) {
    case S_IFDIR:
      return FileType::kDirectory;
    case S_IFLNK:
      return FileType::kSymlink;
    case S_IFIFO:
      return FileType::kFifo;
    case S_IFSOCK:
      return FileType::kSocket;
    case S_IFCHR:
      return FileType::kCharDevice;
    case S_IFBLK:
      return FileType::kBlockDevice;
    default:
      return FileType::kRegular;
  }
}

mode_t TypeBits(FileType type) {
  switch (type) {
    case FileType::kFifo:
      return S_IFIFO;
    case FileType::kSocket:
      return S_IFSOCK;
    case FileType::kCharDevice:
      return S_IFCHR;
    case FileType::kBlockDevice:
      return S_IFBLK;
    default:
      return S_IFREG;
  }
}

Info FromStat(const struct stat& from) {
  auto time = [](const timespec& t) { return client::TimeSpec{t.tv_sec, static_cast<uint32_t>(t.tv_nsec)}; };
  Info info;
  info.device = from.st_dev;
  info.attr.inode = InodeId(from.st_ino);
  info.attr.type = TypeOf(from.st_mode);
  info.attr.mode = from.st_mode & 07777;
  info.attr.nlink = static_cast<uint32_t>(from.st_nlink);
  info.attr.uid = from.st_uid;
  info.attr.gid = from.st_gid;
  info.attr.rdev = from.st_rdev;
  info.attr.size = static_cast<uint64_t>(from.st_size);
  info.attr.blocks_512 = static_cast<uint64_t>(from.st_blocks);
  info.attr.atime = time(from.st_atim);
  info.attr.mtime = time(from.st_mtim);
  info.attr.ctime = time(from.st_ctim);
  return info;
}

class LocalReader final : public Reader {
 public:
  LocalReader(int fd, std::string path) : fd_(fd), path_(std::move(path)) {}
  ~LocalReader() override { close(fd_); }
  Result<size_t> Read(uint64_t offset, std::span<std::byte> buffer) override {
    size_t done = 0;
    while (done < buffer.size()) {
      const ssize_t n =
          pread(fd_, buffer.data() + done, buffer.size() - done, static_cast<off_t>(offset + done));
      if (n < 0 && errno == EINTR) continue;
      if (n < 0 && errno == ESPIPE) return ReadStream(fd_, buffer, path_);
      if (n < 0) return LocalError(errno, "read " + path_);
      if (n == 0) break;
      done += static_cast<size_t>(n);
    }
    return done;
  }
  Result<uint64_t> NextData(uint64_t offset) override {
    const off_t at = lseek(fd_, static_cast<off_t>(offset), SEEK_DATA);
    if (at >= 0) return static_cast<uint64_t>(at);
    if (errno != ENXIO) return offset;  // the file system cannot tell
    struct stat info {};
    if (fstat(fd_, &info) != 0) return LocalError(errno, "stat " + path_);
    return static_cast<uint64_t>(info.st_size);
  }
  Result<client::Attributes> Stat() override {
    struct stat info {};
    if (fstat(fd_, &info) != 0) return LocalError(errno, "stat " + path_);
    return FromStat(info).attr;
  }
  int fd() const { return fd_; }

 private:
  const int fd_;
  const std::string path_;
};

class LocalWriter final : public Writer {
 public:
  enum class Locked : uint8_t { kNo, kYes };
  LocalWriter(int fd, std::string path, Locked locked) : fd_(fd), path_(std::move(path)), locked_(locked) {}
  ~LocalWriter() override {
    if (fd_ >= 0) close(fd_);
  }
  Status Write(uint64_t offset, std::span<const std::byte> data) override {
    while (!data.empty()) {
      const ssize_t n = pwrite(fd_, data.data(), data.size(), static_cast<off_t>(offset));
      if (n < 0 && errno == ESPIPE) return WriteStream(fd_, data, path_);
      if (n < 0 && errno == EINTR) continue;
      if (n < 0) return LocalError(errno, "write " + path_);
      data = data.subspan(static_cast<size_t>(n));
      offset += static_cast<uint64_t>(n);
    }
    return Status::Ok();
  }
  Status SetSize(uint64_t size) override {
    if (ftruncate(fd_, static_cast<off_t>(size)) == 0) return Status::Ok();
    struct stat info {};
    if (fstat(fd_, &info) == 0 && !S_ISREG(info.st_mode)) return Status::Ok();
    return LocalError(errno, "truncate " + path_);
  }
  Status PunchHole(uint64_t offset, uint64_t length) override {
    const int result = fallocate(fd_, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, static_cast<off_t>(offset), static_cast<off_t>(length));
    return result == 0 ? Status::Ok() : LocalError(errno, "write " + path_);
  }
  Status Clone(Reader& from) override {
    const auto* source = dynamic_cast<const LocalReader*>(&from);
    if (source == nullptr) return Writer::Clone(from);
    return ioctl(fd_, FICLONE, source->fd()) == 0 ? Status::Ok() : LocalError(errno, "clone to " + path_);
  }
  Status Close() override {
    if (locked_ == Locked::kYes) {  // stays with the descriptor; what is closed here tells whether everything was written
      const int copy = dup(fd_);
      return copy >= 0 && close(copy) == 0 ? Status::Ok() : LocalError(errno, "close " + path_);
    }
    const int result = close(fd_);
    fd_ = -1;
    return result == 0 ? Status::Ok() : LocalError(errno, "close " + path_);
  }

 private:
  int fd_;
  const std::string path_;
  const Locked locked_;
};

Result<std::unique_ptr<Writer>> OpenPartAt(const std::string& path, uint32_t mode, const std::set<uint32_t>& owners) {
  constexpr int kFlags = O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;  // would wait at a pipe
  for (;;) {
    int fd = open(path.c_str(), O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, mode);
    const bool is_new = fd >= 0;
    if (!is_new && errno == EEXIST) {
      fd = open(path.c_str(), kFlags);
      int error = errno;
      if (struct stat found {}; fd < 0 && lstat(path.c_str(), &found) == 0) {
        CAIRN_RETURN_IF_ERROR(CheckPart(FromStat(found).attr, owners, path));
        // It has its final mode already, and only its final name was missing.
        if (error == EACCES && fchmodat(AT_FDCWD, path.c_str(), mode, AT_SYMLINK_NOFOLLOW) == 0) {
          fd = open(path.c_str(), kFlags);
          error = errno;
        }
      }
      errno = error;
      if (fd < 0 && errno == ENOENT) continue;
    }
    if (fd < 0) return LocalError(errno, "create " + path);
    auto writer = std::make_unique<LocalWriter>(fd, path, LocalWriter::Locked::kYes);
    if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
      if (errno == EWOULDBLOCK) return Status(StatusCode::kBusy, path + ": another copy writes to it");
      return LocalError(errno, "lock " + path);
    }
    struct stat opened {}, named {};
    if (fstat(fd, &opened) != 0) return LocalError(errno, "stat " + path);
    // The copy that had it may just have given it its final name.
    if (lstat(path.c_str(), &named) != 0 || named.st_dev != opened.st_dev || named.st_ino != opened.st_ino) continue;
    if (!is_new) CAIRN_RETURN_IF_ERROR(CheckPart(FromStat(opened).attr, owners, path));
    return std::unique_ptr<Writer>(std::move(writer));
  }
}

class LocalTree final : public Tree {
 public:
  Result<Info> Stat(const std::string& path, bool follow) override {
    struct stat info {};
    if ((follow ? stat(path.c_str(), &info) : lstat(path.c_str(), &info)) != 0) {
      if (errno == ENOTDIR) return Status(StatusCode::kNotDirectory, path + ": Not a directory");
      return LocalError(errno, path);
    }
    Info result = FromStat(info);
    result.device = DeviceOf(info.st_dev);
    return result;
  }

  Status ForEach(const std::string& directory, const std::function<Status(const Listed&)>& visit) override {
    DIR* handle = opendir(directory.c_str());
    if (handle == nullptr) return LocalError(errno, "open " + directory);
    Status status;
    for (;;) {
      errno = 0;
      const dirent* entry = readdir(handle);
      if (entry == nullptr) {
        if (errno != 0) status = LocalError(errno, "read " + directory);
        break;
      }
      const std::string name = entry->d_name;
      if (name == "." || name == "..") continue;
      auto info = Stat(JoinPath(directory, name), false);
      if (info.code() == StatusCode::kNotFound) continue;  // gone meanwhile
      status = visit({name, info.ok() ? *info : Info{{.type = TypeOf(DTTOIF(entry->d_type))}}, info.status()});
      if (!status.ok()) break;
    }
    closedir(handle);
    return status;
  }

  Status ForEachName(const std::string& directory, size_t limit, const std::function<void(const std::string&)>& visit) override {
    std::error_code error;
    for (std::filesystem::directory_iterator it(directory, error), end; !error && it != end && limit-- > 0; it.increment(error))
      visit(it->path().filename());
    return error ? LocalError(error.value(), "read " + directory) : Status::Ok();
  }

  Result<std::string> ReadLink(const std::string& path) override {
    std::string target(4096, '\0');
    const ssize_t n = readlink(path.c_str(), target.data(), target.size());
    if (n < 0) return LocalError(errno, "readlink " + path);
    target.resize(static_cast<size_t>(n));
    return target;
  }

  Result<std::unique_ptr<Reader>> Open(const std::string& path) override {
    const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC | NonBlockingIfPipe(path));
    if (fd < 0) return LocalError(errno, "open " + path);
    return std::unique_ptr<Reader>(std::make_unique<LocalReader>(fd, path));
  }

  Result<std::unique_ptr<Writer>> Create(const std::string& path, uint32_t mode) override {
    const int fd = open(path.c_str(), O_CREAT | O_WRONLY | O_CLOEXEC | O_EXCL, mode);
    if (fd < 0) return LocalError(errno, "create " + path);
    return std::unique_ptr<Writer>(std::make_unique<LocalWriter>(fd, path, LocalWriter::Locked::kNo));
  }

  Result<std::unique_ptr<Writer>> OpenForWriting(const std::string& path, bool follow) override {
    for (;;) {
      const int non_blocking = NonBlockingIfPipe(path);
      const int fd = open(path.c_str(), O_WRONLY | O_CLOEXEC | non_blocking | (follow ? 0 : O_NOFOLLOW));
      if (fd >= 0) return std::unique_ptr<Writer>(std::make_unique<LocalWriter>(fd, path, LocalWriter::Locked::kNo));
      if (errno != ENXIO || non_blocking == 0) return LocalError(errno, "open " + path);
      CAIRN_RETURN_IF_ERROR(CheckInterrupted());
      std::this_thread::sleep_for(std::chrono::milliseconds(10));  // the pipe has no reader yet
    }
  }

  Status CheckWritable(const std::string& path) override {
    return faccessat(AT_FDCWD, path.c_str(), W_OK, AT_EACCESS) == 0 ? Status::Ok() : LocalError(errno, path);
  }

  Result<uint64_t> FreeBytes(const std::string& path) override {
    struct statvfs space {};
    if (statvfs(path.c_str(), &space) != 0) return LocalError(errno, path);
    if (space.f_blocks == 0) return LocalError(ENOTSUP, "free space of " + path);
    return uint64_t{geteuid() == 0 ? space.f_bfree : space.f_bavail} * space.f_frsize;
  }

  bool IsCluster() const override { return false; }

  Result<std::unique_ptr<Writer>> OpenPart(const std::string& path, uint32_t mode, const std::set<uint32_t>& owners) override {
    return OpenPartAt(path, mode, owners);
  }

  Status Sync(const std::string& path) override {
    constexpr int kFlags = O_RDONLY | O_DIRECTORY | O_CLOEXEC;
    int fd = open(path.c_str(), kFlags);
    if (fd < 0 && errno == ENOTDIR) {
      const size_t slash = path.rfind('/');
      fd = open(slash == std::string::npos ? "." : path.substr(0, slash + 1).c_str(), kFlags);
    }
    if (fd < 0 && errno == EACCES) return Status::Ok();  // one may write there, not read
    if (fd < 0) return LocalError(errno, "open the directory of " + path);
    const int error = syncfs(fd) == 0 ? 0 : errno;
    close(fd);
    return error == 0 ? Status::Ok() : LocalError(error, "write " + path + " to disk");
  }

  Status SyncEntry(const std::string& path) override {
    const auto sync = [](const std::string& each) {
      const net::Socket file(open(each.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
      return file && fsync(file.fd()) == 0 ? Status::Ok() : LocalError(errno, "write " + each + " to disk");
    };
    CAIRN_ASSIGN_OR_RETURN(const Info info, Stat(path, false));
    if (info.attr.type == FileType::kRegular) CAIRN_RETURN_IF_ERROR(sync(path));
    return sync(DirectoryPrefix(path));
  }

  Status Rename(const std::string& from, const std::string& to, IfExists if_exists) override {
    if (if_exists == IfExists::kFail) {
      if (renameat2(AT_FDCWD, from.c_str(), AT_FDCWD, to.c_str(), RENAME_NOREPLACE) == 0) return Status::Ok();
      const Result<Info> present = Stat(to, false);  // also where the flag is not supported
      if (present.code() != StatusCode::kNotFound) return present.ok() ? LocalError(EEXIST, to) : present.status();
    }
    return rename(from.c_str(), to.c_str()) == 0 ? Status::Ok()
                                                 : LocalError(errno, "rename " + from + " to " + to);
  }
  Status Remove(const std::string& path) override {
    return unlink(path.c_str()) == 0 ? Status::Ok() : LocalError(errno, "remove " + path);
  }
  Status RemoveDirectory(const std::string& path) override {
    return rmdir(path.c_str()) == 0 ? Status::Ok() : LocalError(errno, "remove " + path);
  }
  Status MakeDirectory(const std::string& path, uint32_t mode) override {
    return mkdir(path.c_str(), mode) == 0 ? Status::Ok() : LocalError(errno, "mkdir " + path);
  }
  Status MakeSymlink(const std::string& path, const std::string& target) override {
    return symlink(target.c_str(), path.c_str()) == 0 ? Status::Ok() : LocalError(errno, "symlink " + path);
  }
  Status MakeLink(const std::string& existing, const std::string& path) override {
    return link(existing.c_str(), path.c_str()) == 0 ? Status::Ok() : LocalError(errno, "link " + path);
  }
  Status MakeNode(const std::string& path, FileType type, uint32_t mode, uint64_t rdev) override {
    return mknod(path.c_str(), TypeBits(type) | mode, rdev) == 0 ? Status::Ok()
                                                                 : LocalError(errno, "mknod " + path);
  }

  Status SetAttributes(const std::string& path, const client::SetAttributes& change) override {
    constexpr uint32_t kUnchanged = UINT32_MAX;
    if ((change.uid || change.gid) && lchown(path.c_str(), change.uid.value_or(kUnchanged), change.gid.value_or(kUnchanged)) != 0)
      return LocalError(errno, "chown " + path);
    if (change.mode && chmod(path.c_str(), *change.mode) != 0) return LocalError(errno, "chmod " + path);
    if (change.atime && change.mtime) {
      const timespec times[2] = {{change.atime->seconds, change.atime->nanos}, {change.mtime->seconds, change.mtime->nanos}};
      if (utimensat(AT_FDCWD, path.c_str(), times, AT_SYMLINK_NOFOLLOW) != 0)
        return LocalError(errno, "set times of " + path);
    }
    return Status::Ok();
  }

  Result<XattrMap> Xattrs(const std::string& path, bool follow, XattrFilter wanted) override {
    XattrMap all;
    std::string names(65536, '\0');
    const ssize_t n = (follow ? listxattr : llistxattr)(path.c_str(), names.data(), names.size());
    if (n < 0) {
      if (errno == ENOTSUP) return all;
      return LocalError(errno, "list extended attributes of " + path);
    }
    for (size_t at = 0; at < static_cast<size_t>(n);) {
      const std::string name = names.c_str() + at;
      at += name.size() + 1;
      if (!wanted(name)) continue;
      std::string value(65536, '\0');
      const ssize_t size = (follow ? getxattr : lgetxattr)(path.c_str(), name.c_str(), value.data(), value.size());
      if (size < 0 && errno == ENODATA) continue;  // gone meanwhile
      if (size < 0) return LocalError(errno, "read extended attribute " + name + " of " + path);
      value.resize(static_cast<size_t>(size));
      all.emplace(name, value);
    }
    return all;
  }
  Status SetXattr(const std::string& path, const std::string& name, const std::string& value) override {
    return lsetxattr(path.c_str(), name.c_str(), value.data(), value.size(), 0) == 0
               ? Status::Ok()
               : LocalError(errno, "set extended attribute " + name + " of " + path);
  }
  Status RemoveXattr(const std::string& path, const std::string& name) override {
    return lremovexattr(path.c_str(), name.c_str()) == 0 ? Status::Ok() : LocalError(errno, "remove extended attribute " + name + " of " + path);
  }
  std::string Name(const std::string& path) const override { return path; }

 private:
  uint64_t DeviceOf(dev_t device) {
    const std::lock_guard lock(mu_);
    const auto [known, is_new] = devices_.try_emplace(device, device);
    if (is_new) {
      const std::string cluster = MountedCluster(std::to_string(major(device)) + ":" + std::to_string(minor(device)));
      if (!cluster.empty()) known->second = DeviceOfCluster(cluster);
    }
    return known->second;
  }

  std::mutex mu_;
  std::map<dev_t, uint64_t> devices_;  // st_dev -> Info.device; guarded by mu_
};

}  // namespace

std::unique_ptr<Tree> MakeLocalTree() { return std::make_unique<LocalTree>(); }

}  // namespace cairn::cli
