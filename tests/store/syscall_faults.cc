#include "tests/store/syscall_faults.h"

#include <fcntl.h>
#include <linux/filter.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <thread>
#include <vector>

namespace cairn::chunkserver {
namespace {

enum class Names : uint8_t { kDescriptor, kPath, kBoth };  // by its first arguments
enum class Effect : uint8_t { kReads, kChanges, kOpens, kMakesDirectory };
struct FileCall {
  int number;
  const char* name;
  Names names;
  Effect effect;
};

// Not `close`, which frees its descriptor whatever it returns.
// Not `fstatfs`, which local file systems answer from memory, and whose success RocksDB asserts.
constexpr FileCall kFileCalls[] = {
    {SYS_read, "read", Names::kDescriptor, Effect::kReads},
    {SYS_pread64, "pread64", Names::kDescriptor, Effect::kReads},
    {SYS_preadv, "preadv", Names::kDescriptor, Effect::kReads},
    {SYS_preadv2, "preadv2", Names::kDescriptor, Effect::kReads},
    {SYS_readahead, "readahead", Names::kDescriptor, Effect::kReads},
    {SYS_lseek, "lseek", Names::kDescriptor, Effect::kReads},
    {SYS_fstat, "fstat", Names::kDescriptor, Effect::kReads},
    {SYS_getdents64, "getdents64", Names::kDescriptor, Effect::kReads},
    {SYS_flock, "flock", Names::kDescriptor, Effect::kReads},
    {SYS_fcntl, "fcntl", Names::kDescriptor, Effect::kReads},
    {SYS_fadvise64, "fadvise64", Names::kDescriptor, Effect::kReads},
    {SYS_write, "write", Names::kDescriptor, Effect::kChanges},
    {SYS_writev, "writev", Names::kDescriptor, Effect::kChanges},
    {SYS_pwrite64, "pwrite64", Names::kDescriptor, Effect::kChanges},
    {SYS_pwritev, "pwritev", Names::kDescriptor, Effect::kChanges},
    {SYS_pwritev2, "pwritev2", Names::kDescriptor, Effect::kChanges},
    {SYS_ftruncate, "ftruncate", Names::kDescriptor, Effect::kChanges},
    {SYS_fallocate, "fallocate", Names::kDescriptor, Effect::kChanges},
    {SYS_fsync, "fsync", Names::kDescriptor, Effect::kChanges},
    {SYS_fdatasync, "fdatasync", Names::kDescriptor, Effect::kChanges},
    {SYS_sync_file_range, "sync_file_range", Names::kDescriptor, Effect::kChanges},
    {SYS_syncfs, "syncfs", Names::kDescriptor, Effect::kChanges},
    {SYS_statfs, "statfs", Names::kPath, Effect::kReads},
    {SYS_truncate, "truncate", Names::kPath, Effect::kChanges},
    {SYS_newfstatat, "newfstatat", Names::kBoth, Effect::kReads},
    {SYS_statx, "statx", Names::kBoth, Effect::kReads},
    {SYS_faccessat, "faccessat", Names::kBoth, Effect::kReads},
    {SYS_unlinkat, "unlinkat", Names::kBoth, Effect::kChanges},
    {SYS_renameat, "renameat", Names::kBoth, Effect::kChanges},
    {SYS_renameat2, "renameat2", Names::kBoth, Effect::kChanges},
    {SYS_linkat, "linkat", Names::kBoth, Effect::kChanges},
    {SYS_openat, "openat", Names::kBoth, Effect::kOpens},
    {SYS_mkdirat, "mkdirat", Names::kBoth, Effect::kMakesDirectory},
#ifdef SYS_access
    {SYS_access, "access", Names::kPath, Effect::kReads},
    {SYS_stat, "stat", Names::kPath, Effect::kReads},
    {SYS_unlink, "unlink", Names::kPath, Effect::kChanges},
    {SYS_rmdir, "rmdir", Names::kPath, Effect::kChanges},
    {SYS_rename, "rename", Names::kPath, Effect::kChanges},
    {SYS_link, "link", Names::kPath, Effect::kChanges},
    {SYS_mkdir, "mkdir", Names::kPath, Effect::kMakesDirectory},
#endif
};

// Nothing here allocates: the stopped thread may hold the allocator's lock.
using PathText = std::array<char, 512>;

PathText PathOfDescriptor(uint64_t fd) {
  std::array<char, 40> link{};
  (void)std::snprintf(link.data(), link.size(), "/proc/self/fd/%d", static_cast<int>(fd));
  PathText path{};
  (void)!readlink(link.data(), path.data(), path.size() - 1);
  return path;
}

// Through the kernel, since a sanitizer would take a plain read for a race.
PathText PathAtAddress(uint64_t address) {
  PathText path{};
  const iovec to{path.data(), path.size() - 1};
  const std::array<uint64_t, 2> from{address, path.size() - 1};
  syscall(SYS_process_vm_readv, getpid(), &to, 1L, from.data(), 1L, 0L);
  return path;
}

}  // namespace

SyscallFaults* SyscallFaults::Install(const char* marker) {
  auto* faults = new SyscallFaults(marker);
  std::thread([faults] { faults->Supervise(); }).detach();  // first, so that it is not filtered itself
  std::vector<sock_filter> filter{BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr))};
  for (const FileCall& call : kFileCalls) {
    filter.push_back(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, static_cast<uint32_t>(call.number), 0, 1));
    filter.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF));
  }
  filter.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW));
  const sock_fprog program{static_cast<uint16_t>(filter.size()), filter.data()};
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  faults->listener_ = static_cast<int>(
      syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &program));
  faults->listener_.notify_one();
  return faults->listener_ > 0 ? faults : nullptr;
}

void SyscallFaults::Arm(int number, int error) {
  countdown_ = 0;
  struck_ = "";
  error_ = error;
  countdown_ = number;
}

void SyscallFaults::Supervise() {
  listener_.wait(0);
  // From Linux 6.6 the two threads then take turns on one core, which is several times faster.
  constexpr auto kSetFlags = SECCOMP_IOW(4, uint64_t);
  constexpr uint64_t kSyncWakeUp = 1;
  syscall(SYS_ioctl, listener_.load(), kSetFlags, kSyncWakeUp);
  while (listener_ > 0) {
    seccomp_notif call{};
    if (ioctl(listener_, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) continue;
    seccomp_notif_resp answer{.id = call.id, .error = -ErrorFor(call.data)};
    if (answer.error == 0) answer.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE;
    ioctl(listener_, SECCOMP_IOCTL_NOTIF_SEND, &answer);
  }
}

int SyscallFaults::ErrorFor(const seccomp_data& call) {
  const bool read_only = error_ == EROFS && *struck_.load() != '\0';
  if (countdown_ <= 0 && !read_only) return 0;
  if (call.nr == SYS_sync_file_range && call.args[3] == 0) return 0;  // does nothing, so it cannot fail
  const FileCall& kind = *std::ranges::find(kFileCalls, call.nr, &FileCall::number);
  const PathText path = kind.names == Names::kDescriptor
                            ? PathText()
                            : PathAtAddress(call.args[kind.names == Names::kBoth ? 1 : 0]);
  const auto covers = [this](const PathText& text) { return std::strstr(text.data(), marker_) != nullptr; };
  if (!covers(path) && (kind.names == Names::kPath || !covers(PathOfDescriptor(call.args[0])))) return 0;
  if (read_only) {
    const bool changes = kind.effect == Effect::kChanges ||
                         (kind.effect == Effect::kOpens && (call.args[2] & (O_ACCMODE | O_CREAT)) != 0) ||
                         (kind.effect == Effect::kMakesDirectory && access(path.data(), F_OK) != 0);
    return changes ? EROFS : 0;
  }
  if (--countdown_ != 0) return 0;
  struck_ = kind.name;
  return error_;
}

}  // namespace cairn::chunkserver

// LeakSanitizer stops every thread, the supervisor too, and would then wait for it in its own calls.
extern "C" int __lsan_is_turned_off() { return 1; }  // NOLINT
