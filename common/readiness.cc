#include "common/readiness.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <csignal>
#include <cstddef>
#include <cstdlib>
#include <utility>

#include "common/escape.h"

namespace cairn {
namespace {

constexpr size_t kMaxUnitStatusBytes = 900;  // escaped, it still fits systemd's 4 KiB

bool NotifySystemd(const std::string& path, const std::string& message) {
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  const size_t length = path.copy(address.sun_path, sizeof address.sun_path);
  if (path.starts_with('@')) address.sun_path[0] = '\0';
  const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return false;
  const ssize_t sent =
      sendto(fd, message.data(), message.size(), MSG_NOSIGNAL, reinterpret_cast<const sockaddr*>(&address),
             static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + length));
  close(fd);
  return sent >= 0;
}

void ReportReadiness(const std::string& path, std::chrono::seconds patience,
                     const std::function<std::string()>& obstacle, PeriodicThreads& thread) {
  const auto deadline = std::chrono::steady_clock::now() + patience;
  bool ready = false;
  std::string told;
  do {
    const std::string why = obstacle();
    ready = ready || why.empty() || std::chrono::steady_clock::now() >= deadline;
    const std::string message =
        "STATUS=" + EscapeLine(why.substr(0, kMaxUnitStatusBytes)) + (ready ? "\nREADY=1" : "");
    if (message != told && NotifySystemd(path, message)) told = message;
  } while (thread.Sleep(ready ? kNanosPerSecond : 20 * kNanosPerMilli));
}

}  // namespace

Readiness::Readiness(std::chrono::seconds patience, std::function<std::string()> obstacle) {
  const char* path = secure_getenv("NOTIFY_SOCKET");
  if (path == nullptr) return;
  // The thread may be older than Daemon::Start, and must not take the signals that the daemon waits for.
  sigset_t all;
  sigset_t before;
  sigfillset(&all);
  pthread_sigmask(SIG_BLOCK, &all, &before);
  thread_.Start(
      std::bind_front(ReportReadiness, std::string(path), patience, std::move(obstacle), std::ref(thread_)));
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
}

std::unique_ptr<Readiness> Readiness::WhileLoading(const DaemonOptions& daemon) {
  if (daemon.background) return nullptr;
  // Less than MountGuard waits, so that a missing disk does not fail the unit's start.
  return std::make_unique<Readiness>(std::chrono::seconds(20), [] { return "opening its data directories"; });
}

}  // namespace cairn
