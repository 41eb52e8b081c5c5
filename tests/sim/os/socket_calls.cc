// Sockets, poll and epoll. A program that links these cannot reach the real network.
#include <fcntl.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <cerrno>
#include <cstring>

#include "common/check.h"
#include "tests/sim/os/kernel.h"

namespace cairn::sim {
namespace {

int FailWith(int error) {
  errno = error;
  return -1;
}

int64_t DeadlineAfterNanos(int64_t nanos) {
  return nanos <= 0 ? kForever : Kernel::Get()->machine().clock.WorldTimeAfter(nanos);
}

// Repeats `count` until it is not zero. `timeout_ms` is as for poll.
template <typename Count>
int AwaitEvents(const Descriptor* descriptor, int timeout_ms, const Count& count) {
  const int64_t until_ms = DeadlineAfterNanos(timeout_ms * kNanosPerMilli);
  for (bool again = timeout_ms != 0;; again = Kernel::Get()->threads().Wait(descriptor, until_ms)) {
    if (const int ready = count(); ready != 0 || !again) return ready;
  }
}

template <typename Attempt>
ssize_t Transfer(int fd, int flags, int64_t Descriptor::* timeout_ns, const Attempt& attempt) {
  const Descriptor* socket = Kernel::Find(fd);
  if (socket == nullptr || socket->connection == nullptr) return FailWith(EBADF);
  const int64_t until_ms = DeadlineAfterNanos(socket->*timeout_ns);
  for (bool again = socket->blocking && (flags & MSG_DONTWAIT) == 0;;
       again = Kernel::Get()->threads().Wait(socket, until_ms)) {
    const ssize_t result = attempt(*socket->connection);
    if (result >= 0) return result;
    if (result != -EAGAIN || !again) return FailWith(static_cast<int>(-result));
  }
}

void Attach(int fd, Connection* connection) {
  Descriptor* socket = Kernel::Find(fd);
  socket->connection = connection;
  connection->Watch([socket] { Kernel::Get()->Notify(socket); });
}

int PutAddress(NodeId node, sockaddr_in* address, socklen_t* length) {
  *address = {AF_INET, htons(kPort), {htonl(10 << 24 | node)}};
  *length = sizeof(*address);
  return 0;
}

}  // namespace

CAIRN_WRAP(socket, int, int family, int type, int) {
  if (Kernel::OfThread() == nullptr || family != AF_INET) return FailWith(EAFNOSUPPORT);
  return Kernel::Get()->Open({.blocking = (type & SOCK_NONBLOCK) == 0});
}
CAIRN_WRAP(bind, int, int, const sockaddr*, socklen_t) { return 0; }
CAIRN_WRAP(listen, int, int fd, int) {
  Kernel::Get()->network().Listen(Kernel::Get()->node(), [socket = Kernel::Find(fd)](Connection* connection) {
    socket->backlog.push_back(connection);
    Kernel::Get()->Notify(socket);
  });
  return 0;
}
CAIRN_WRAP(accept4, int, int fd, sockaddr_in* from, socklen_t* length, int flags) {
  auto& backlog = Kernel::Find(fd)->backlog;
  if (backlog.empty()) return FailWith(EAGAIN);
  const int accepted = Wrap_socket(AF_INET, flags, 0);
  Attach(accepted, backlog.front());
  PutAddress(backlog.front()->peer(), from, length);
  backlog.pop_front();
  return accepted;
}
CAIRN_WRAP(connect, int, int fd, const sockaddr_in* to, socklen_t) {
  const auto peer = static_cast<NodeId>(ntohl(to->sin_addr.s_addr) & 0xff);
  Attach(fd, Kernel::Get()->network().Connect(Kernel::Get()->node(), peer));
  return FailWith(EINPROGRESS);
}
CAIRN_WRAP(shutdown, int, int fd, int how) {
  if (how != SHUT_RD) Kernel::Find(fd)->connection->ShutdownWrite();
  if (how != SHUT_WR) Kernel::Find(fd)->connection->ShutdownRead();
  return 0;
}

CAIRN_WRAP(getsockname, int, int, sockaddr_in* address, socklen_t* length) {
  return PutAddress(Kernel::Get()->node(), address, length);
}
CAIRN_WRAP(getifaddrs, int, void*) { return FailWith(ENOSYS); }  // so every server is remote
CAIRN_WRAP(getsockopt, int, int fd, int level, int option, int* value, socklen_t*) {
  if (level != SOL_SOCKET || option != SO_ERROR) return FailWith(ENOPROTOOPT);
  *value = Kernel::Find(fd)->connection->error();
  return 0;
}
CAIRN_WRAP(setsockopt, int, int fd, int level, int option, const void* value, socklen_t) {
  if (level != SOL_SOCKET || (option != SO_RCVTIMEO && option != SO_SNDTIMEO)) return 0;
  Descriptor& socket = *Kernel::Find(fd);
  const timeval& time = *static_cast<const timeval*>(value);
  (option == SO_RCVTIMEO ? socket.receive_timeout_ns : socket.send_timeout_ns) =
      time.tv_sec * kNanosPerSecond + time.tv_usec * 1000;
  return 0;
}
CAIRN_WRAP(fcntl64, int, int fd, int command, intptr_t argument) {
  Descriptor* socket = Kernel::Find(fd);
  if (socket == nullptr) return Real_fcntl64(fd, command, argument);
  if (command == F_SETFL) socket->blocking = (argument & O_NONBLOCK) == 0;
  return command == F_GETFL && !socket->blocking ? O_NONBLOCK : 0;
}
CAIRN_WRAP(ioctl, int, int fd, unsigned long request, int* value) {
  const Descriptor* socket = Kernel::Find(fd);
  if (socket == nullptr || request != SIOCOUTQ) return Real_ioctl(fd, request, value);
  *value = static_cast<int>(socket->connection->unacknowledged_bytes());
  return 0;
}

CAIRN_WRAP(recv, ssize_t, int fd, void* buffer, size_t length, int flags) {
  const iovec part{buffer, length};
  return Transfer(fd, flags, &Descriptor::receive_timeout_ns, [&](Connection& from) {
    return (flags & MSG_PEEK) != 0 ? from.Peek(part) : from.Read({&part, 1});
  });
}
CAIRN_WRAP(readv, ssize_t, int fd, const iovec* parts, int count) {
  return Transfer(fd, 0, &Descriptor::receive_timeout_ns,
                  [&](Connection& from) { return from.Read({parts, parts + count}); });
}
CAIRN_WRAP(sendmsg, ssize_t, int fd, const msghdr* message, int flags) {
  return Transfer(fd, flags, &Descriptor::send_timeout_ns,
                  [&](Connection& to) { return to.Write({message->msg_iov, message->msg_iovlen}); });
}
CAIRN_WRAP(send, ssize_t, int fd, void* buffer, size_t length, int flags) {
  iovec part{buffer, length};
  const msghdr message{.msg_iov = &part, .msg_iovlen = 1};
  return Wrap_sendmsg(fd, &message, flags);
}
CAIRN_WRAP(pipe2, int, int*, int) { return FailWith(EMFILE); }  // zero-copy sends fall back to send

CAIRN_WRAP(poll, int, pollfd* wanted, nfds_t count, int timeout_ms) {
  CAIRN_CHECK(count == 1, "poll is simulated for one descriptor");
  const Descriptor* socket = Kernel::Find(wanted->fd);
  return AwaitEvents(socket, timeout_ms, [&] {
    wanted->revents = static_cast<int16_t>(socket->Events() & (wanted->events | POLLERR | POLLHUP));
    return wanted->revents != 0 ? 1 : 0;
  });
}
CAIRN_WRAP(epoll_create1, int, int) { return Kernel::Get()->Open({}); }
CAIRN_WRAP(epoll_ctl, int, int epoll_fd, int operation, int fd, const epoll_event* event) {
  Descriptor* epoll = Kernel::Find(epoll_fd);
  Descriptor* watched = Kernel::Find(fd);
  if (operation == EPOLL_CTL_DEL) return epoll->watched.erase(fd) == 1 ? 0 : FailWith(ENOENT);
  epoll->watched[fd] = *event;
  watched->watcher = epoll;
  Kernel::Get()->Notify(epoll);
  return 0;
}
CAIRN_WRAP(epoll_wait, int, int epoll_fd, epoll_event* events, int capacity, int timeout_ms) {
  const Descriptor* epoll = Kernel::Find(epoll_fd);
  return AwaitEvents(epoll, timeout_ms, [&] {
    int count = 0;
    for (const auto& [fd, wanted] : epoll->watched) {
      const uint32_t ready = Kernel::Find(fd)->Events() & (wanted.events | EPOLLERR | EPOLLHUP);
      if (ready != 0 && count < capacity) events[count++] = {ready, wanted.data};
    }
    return count;
  });
}

}  // namespace cairn::sim
