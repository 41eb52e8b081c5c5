// Preloaded by tests: a sync takes $SLOW_SYNC_MS or half a second if the file's path contains
// $SLOW_SYNC_PATH.
//
// Thread-safety: stateless.
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <string>

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): glibc's names are reserved
extern "C" int fdatasync(int fd) {
  std::error_code error;
  const std::string path = std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(fd), error);
  const char* slow = std::getenv("SLOW_SYNC_PATH");
  const char* ms = std::getenv("SLOW_SYNC_MS");
  if (slow != nullptr && path.find(slow) != std::string::npos)
    usleep(1000 * (ms != nullptr ? std::stoi(ms) : 500));
  return static_cast<int>(syscall(SYS_fdatasync, fd));
}
