// Preloaded by bench/disks: every append takes as long as on a disk of 20 MiB/s. A store appends one record
// at a time, so each data directory behaves like a disk of its own. With SLOW_DISK_SYNCS set, each
// sync takes 8 ms instead.
//
// Thread-safety: stateless.
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <thread>

namespace {

const bool kSlowSyncs = std::getenv("SLOW_DISK_SYNCS") != nullptr;

int Sync(int call, int fd) {
  if (kSlowSyncs) std::this_thread::sleep_for(std::chrono::milliseconds(8));
  return static_cast<int>(syscall(call, fd));
}

}  // namespace

extern "C" int fsync(int fd) { return Sync(SYS_fsync, fd); }
extern "C" int fdatasync(int fd) { return Sync(SYS_fdatasync, fd); }

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): glibc's names are reserved
extern "C" ssize_t pwritev64(int fd, const iovec* parts, int count, off64_t offset) {
  const auto began = std::chrono::steady_clock::now();
  const ssize_t wrote = pwritev64v2(fd, parts, count, offset, 0);
  if (wrote > 0 && !kSlowSyncs)
    std::this_thread::sleep_until(began + std::chrono::microseconds(wrote * 50'000 >> 20));
  return wrote;
}
