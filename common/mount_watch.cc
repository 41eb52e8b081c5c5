#include "common/mount_watch.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <filesystem>
#include <thread>

#include "common/daemon.h"
#include "common/log.h"

namespace cairn {
namespace {

bool LeadsToOtherData(const std::string& directory, const struct stat& own) {
  struct stat now{};
  if (stat(directory.c_str(), &now) != 0 || (now.st_dev == own.st_dev && now.st_ino == own.st_ino))
    return false;
  std::error_code error;
  for (std::filesystem::directory_iterator it(directory, error), end; !error && it != end;
       it.increment(error)) {
    if (it->path().filename() != "lost+found") return true;
  }
  return false;
}

void WatchMountTable(int table, const std::string& directory, const struct stat& own,
                     const std::function<bool()>& in_use) {
  sigset_t all;
  sigfillset(&all);
  pthread_sigmask(SIG_BLOCK, &all, nullptr);
  pollfd changed{.fd = table, .events = POLLPRI, .revents = 0};
  while (in_use() && !LeadsToOtherData(directory, own)) {
    if (poll(&changed, 1, -1) < 0 && errno != EINTR) return;
  }
  if (!in_use()) return void(close(table));
  CAIRN_LOG(Error,
            "another disk is now mounted at {}; stopping without touching it. Start again to use that disk",
            directory);
  _exit(kExitFailure);
}

}  // namespace

void ExitWhenMountedOver(const std::string& directory, std::function<bool()> in_use) {
  struct stat own{};
  if (stat(directory.c_str(), &own) != 0) return;
  const int table = open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC);
  if (table >= 0) std::thread(WatchMountTable, table, directory, own, std::move(in_use)).detach();
}

}  // namespace cairn
