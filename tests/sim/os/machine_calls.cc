// Small files, event counters, randomness, the host name and the log.
#include <fcntl.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <span>
#include <string_view>
#include <utility>

#include "common/log.h"
#include "tests/sim/os/kernel.h"

namespace cairn::sim {

CAIRN_WRAP(open64, int, const char* path, int flags, mode_t mode) {
  Kernel* kernel = Kernel::OfThread();
  if (kernel == nullptr) return Real_open64(path, flags, mode);
  auto& files = kernel->machine().files;
  const bool makes =
      (flags & (O_CREAT | O_DIRECTORY)) != 0 && std::string_view(path).starts_with(kDiskDirectory);
  if (makes || files.contains(path)) return kernel->Open({.file = &files[path]});
  errno = ENOENT;
  return -1;
}
CAIRN_WRAP(close, int, int fd) {
  Descriptor* descriptor = Kernel::Find(fd);
  if (descriptor == nullptr) return Real_close(fd);
  if (descriptor->watcher != nullptr) descriptor->watcher->watched.erase(fd);
  if (descriptor->connection != nullptr) descriptor->connection->Close();
  return 0;
}
CAIRN_WRAP(pread64, ssize_t, int fd, char* buffer, size_t length, size_t offset) {
  if (Kernel::Find(fd) == nullptr) return Real_pread64(fd, buffer, length, offset);
  const std::string& bytes = Kernel::Find(fd)->file->bytes;
  return static_cast<ssize_t>(bytes.copy(buffer, length, std::min(offset, bytes.size())));
}
CAIRN_WRAP(pwrite64, ssize_t, int fd, const char* buffer, size_t length, size_t offset) {
  if (Kernel::Find(fd) == nullptr) return Real_pwrite64(fd, buffer, length, offset);
  std::string& bytes = Kernel::Find(fd)->file->bytes;
  bytes.resize(std::max(bytes.size(), offset));
  bytes.replace(offset, length, buffer, length);
  return static_cast<ssize_t>(length);
}
CAIRN_WRAP(fsync, int, int fd) {
  if (Kernel::Find(fd) == nullptr) return Real_fsync(fd);
  SmallFile& file = *Kernel::Find(fd)->file;
  file.synced = file.bytes;
  return 0;
}
CAIRN_WRAP(fdatasync, int, int fd) { return Wrap_fsync(fd); }

CAIRN_WRAP(eventfd, int, unsigned initial, int) { return Kernel::Get()->Open({.counter = initial}); }
CAIRN_WRAP(read, ssize_t, int fd, char* buffer, size_t length) {
  Descriptor* descriptor = Kernel::Find(fd);
  if (descriptor == nullptr) return Real_read(fd, buffer, length);
  if (descriptor->file != nullptr) {
    const ssize_t bytes = Wrap_pread64(fd, buffer, length, descriptor->file_offset);
    descriptor->file_offset += bytes;
    return bytes;
  }
  std::memcpy(buffer, &descriptor->counter, sizeof(uint64_t));
  errno = EAGAIN;
  return std::exchange(descriptor->counter, 0) == 0 ? -1 : ssize_t{sizeof(uint64_t)};
}
CAIRN_WRAP(write, ssize_t, int fd, const void* buffer, size_t length) {
  Descriptor* descriptor = Kernel::Find(fd);
  if (descriptor == nullptr || descriptor->file != nullptr) return Real_write(fd, buffer, length);
  descriptor->counter += *static_cast<const uint64_t*>(buffer);
  Kernel::Get()->Notify(descriptor);
  return sizeof(uint64_t);
}

CAIRN_WRAP(getrandom, ssize_t, uint8_t* buffer, size_t length, unsigned flags) {
  if (Kernel::Get() == nullptr) return Real_getrandom(buffer, length, flags);
  for (uint8_t& byte : std::span(buffer, length)) byte = Kernel::Get()->world().Random(256);
  return static_cast<ssize_t>(length);
}
CAIRN_WRAP(RAND_bytes, int, uint8_t* buffer, int length) {
  return Wrap_getrandom(buffer, length, 0) == length ? 1 : 0;
}
CAIRN_WRAP(gethostname, int, char* name, size_t length) {
  return std::snprintf(name, length, "simulated") < 0 ? -1 : 0;
}

// NOLINTBEGIN(bugprone-reserved-identifier)
CAIRN_WRAP(_ZNSt13random_device9_M_getvalEv, unsigned, void*) {
  unsigned value = 0;
  Wrap_getrandom(reinterpret_cast<uint8_t*>(&value), sizeof(value), 0);
  return value;
}
// LogLine: the processes' logs become part of the trace.
CAIRN_WRAP(_ZN5cairn7LogLineENS_8LogLevelESt17basic_string_viewIcSt11char_traitsIcEE, void, LogLevel,
           std::string_view text) {
  Kernel* kernel = Kernel::Get();
  if (kernel == nullptr) return;
  kernel->world().Trace(NodeName(Kernel::OfThread() != nullptr ? kernel->node() : kMaster) +
                        " logs: " + std::string(text));
}
// NOLINTEND(bugprone-reserved-identifier)

}  // namespace cairn::sim
