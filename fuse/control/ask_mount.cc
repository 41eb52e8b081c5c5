#include "fuse/control/ask_mount.h"

#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstring>
#include <fstream>

#include "fuse/mountpoint.h"

namespace cairn::fuse {
namespace {

// A killed mount's other threads can wait in the kernel for a request that nobody will answer.
bool MainThreadHasEnded(int connection) {
  ucred peer{};
  socklen_t size = sizeof peer;
  std::string line;
  return getsockopt(connection, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 &&
         std::getline(std::ifstream("/proc/" + std::to_string(peer.pid) + "/stat"), line) &&
         line.find("(cairn-mount) Z ") != std::string::npos;
}

}  // namespace

Result<std::string> AskMount(const std::string& device) {
  const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return ErrnoStatus(errno, "socket");
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  const std::string name = StatusSocketName(device);
  std::memcpy(address.sun_path, name.data(), name.size());
  const auto length = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + name.size());
  if (connect(fd, reinterpret_cast<sockaddr*>(&address), length) != 0) {
    const int error = errno;
    close(fd);
    if (error == EAGAIN) return Status(StatusCode::kTimeout, "its process does not answer");
    return Status(StatusCode::kUnavailable, "its process is gone (`cairn umount` takes the mount away)");
  }
  std::string text;
  char piece[8192];
  while (true) {
    pollfd ready{.fd = fd, .events = POLLIN, .revents = 0};
    if (poll(&ready, 1, kMountAnswerMs) <= 0) {
      const bool killed = MainThreadHasEnded(fd);
      close(fd);
      if (killed)
        return Status(StatusCode::kCancelled,
                      "its process was killed and is stuck in the kernel (`cairn umount` frees it)");
      return Status(StatusCode::kTimeout, "its process does not answer (stopped?)");
    }
    const ssize_t got = read(fd, piece, sizeof piece);
    if (got <= 0) break;
    text.append(piece, static_cast<size_t>(got));
  }
  close(fd);
  return text;
}

}  // namespace cairn::fuse
