#include "fuse/sizes/size_probe.h"

#include <fcntl.h>
#include <linux/close_range.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <random>
#include <utility>

#include "client/interrupt.h"
#include "common/snapshot_inodes.h"

namespace cairn::fuse {
namespace {

constexpr std::string_view kProbeNamePrefix = ".cairn-size-";

// Raw system calls, because the thread sanitizer assumes one descriptor table per process.
int OpenPrivately(int directory, const std::string& path) {
  return static_cast<int>(syscall(SYS_openat, directory, path.c_str(), O_PATH | O_CLOEXEC));
}
void ClosePrivately(int fd) { syscall(SYS_close, fd); }

std::optional<struct statx> ProbeStat(int fd, const std::string& path, int sync) {
  struct statx info{};
  if (syscall(SYS_statx, fd, path.c_str(), AT_EMPTY_PATH | sync, STATX_SIZE | STATX_INO, &info) != 0)
    return std::nullopt;
  return info;
}

// Sends no request and takes no lock of the inode.
std::optional<uint64_t> CachedSizeAt(const std::string& descriptor, InodeId inode) {
  if (descriptor.empty()) return std::nullopt;
  const auto info = ProbeStat(AT_FDCWD, descriptor, AT_STATX_DONT_SYNC);
  if (!info || info->stx_ino != StatInode(inode.value())) return std::nullopt;
  return info->stx_size;
}

Status ProbeFailure(int error, const std::string& what) {
  const bool lasting = error != EIO && error != ETIMEDOUT && error != EINTR && error != ENOMEM;
  return {lasting ? StatusCode::kNotSupported : StatusCode::kTimeout, ErrnoStatus(error, what).ToString()};
}

}  // namespace

void SizeProbe::SetMount(const std::string& mountpoint, const std::string& device) {
  std::random_device random;
  const MutexLock lock(mu_);
  mountpoint_ = mountpoint;
  device_ = device;
  name_prefix_ = std::string(kProbeNamePrefix) + std::to_string(random()) + std::to_string(random()) + "-";
}

Result<uint64_t> SizeProbe::Lower(InodeId inode, uint64_t target, std::chrono::nanoseconds timeout) {
  const auto attempt = std::make_shared<Attempt>();
  attempt->inode = inode;
  attempt->target = target;
  threads_.Run([this, attempt] { Run(*attempt); });
  client::AboutToWait();
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  const MutexLock lock(mu_);
  while (!attempt->result) {
    // Having set the size, the probe may block on a page that the caller is filling.
    const auto size = CachedSizeAt(attempt->descriptor, inode);
    if (size && *size != attempt->size_before) return *size;
    if (std::chrono::steady_clock::now() >= deadline) {
      attempt->abandoned = true;
      return Status(StatusCode::kTimeout, "the kernel did not fetch the size of inode " + ToString(inode));
    }
    finished_.WaitFor(mu_, std::chrono::milliseconds(1));
  }
  return *attempt->result;
}

void SizeProbe::Run(Attempt& attempt) {
  {
    const MutexLock lock(mu_);
    if (attempt.abandoned) return;
    running_[gettid()] = &attempt;
  }
  const Result<int> fd = OpenInode(attempt.inode);
  Result<uint64_t> result = fd.ok() ? Refresh(attempt, *fd) : Result<uint64_t>(fd.status());
  if (fd.ok()) ClosePrivately(*fd);
  const MutexLock lock(mu_);
  running_.erase(gettid());
  attempt.result.emplace(std::move(result));
  finished_.NotifyAll();
}

Result<int> SizeProbe::OpenInode(InodeId inode) {
  if (syscall(SYS_close_range, STDERR_FILENO + 1, ~0U, CLOSE_RANGE_UNSHARE) != 0)
    return ProbeFailure(errno, "close_range");
  std::string mountpoint;
  std::string device;
  std::string name;
  {
    const MutexLock lock(mu_);
    mountpoint = mountpoint_;
    device = device_;
    name = name_prefix_ + std::to_string(inode.value());
  }
  // Opened each time: a descriptor that stayed open would make umount fail.
  const int root = OpenPrivately(AT_FDCWD, mountpoint);
  if (root < 0) return ProbeFailure(errno, mountpoint);
  const auto info = ProbeStat(root, "", AT_STATX_DONT_SYNC);
  const bool ours =
      info && std::to_string(info->stx_dev_major) + ":" + std::to_string(info->stx_dev_minor) == device;
  const int fd = ours ? OpenPrivately(root, name) : -1;
  const int error = errno;
  ClosePrivately(root);
  if (!ours) return Status(StatusCode::kNotSupported, "the mount is no longer at " + mountpoint);
  if (fd < 0) return ProbeFailure(error, "searching " + mountpoint);
  return fd;
}

Result<uint64_t> SizeProbe::Refresh(Attempt& attempt, int fd) {
  const std::string descriptor = "/proc/self/task/" + std::to_string(gettid()) + "/fd/" + std::to_string(fd);
  const auto before = CachedSizeAt(descriptor, attempt.inode);
  if (!before) return Status(StatusCode::kNotSupported, "cannot read " + descriptor);
  if (*before <= attempt.target) return *before;
  {
    const MutexLock lock(mu_);
    attempt.descriptor = descriptor;
    attempt.size_before = *before;
  }
  if (!ProbeStat(fd, "", AT_STATX_FORCE_SYNC)) return ProbeFailure(errno, "statx");
  return CachedSizeAt(descriptor, attempt.inode).value_or(*before);
}

std::optional<InodeId> SizeProbe::Resolve(pid_t thread, std::string_view name) {
  if (!name.starts_with(kProbeNamePrefix)) return std::nullopt;
  const MutexLock lock(mu_);
  const auto it = running_.find(thread);
  return it == running_.end() ? std::nullopt : std::optional(it->second->inode);
}

std::optional<uint64_t> SizeProbe::SizeSeenBy(pid_t thread, InodeId inode) {
  const MutexLock lock(mu_);
  const auto it = running_.find(thread);
  return it == running_.end() ? std::nullopt : CachedSizeAt(it->second->descriptor, inode);
}

}  // namespace cairn::fuse
