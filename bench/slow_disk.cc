// Preloaded by bench/disks: every append takes as long as on a disk of 20 MiB/s. A store appends one record
// at a time, so each data directory behaves like a disk of its own.
//
// Thread-safety: stateless.
#include <sys/uio.h>

#include <chrono>
#include <thread>

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): glibc's names are reserved
extern "C" ssize_t pwritev64(int fd, const iovec* parts, int count, off64_t offset) {
  const auto began = std::chrono::steady_clock::now();
  const ssize_t wrote = pwritev64v2(fd, parts, count, offset, 0);
  if (wrote > 0) std::this_thread::sleep_until(began + std::chrono::microseconds(wrote * 50'000 >> 20));
  return wrote;
}
