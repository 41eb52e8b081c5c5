// The linker sends the library's own calls of the functions below here (--wrap in CMakeLists.txt). So no code
// in client/ or common/ can forget to register a descriptor, and the daemons pay nothing for it.
#include "library/fork.h"

#include <fcntl.h>
#include <netdb.h>
#include <openssl/types.h>
#include <pthread.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstring>
#include <unordered_set>

#include "common/mutex.h"
#include "library/handle_table.h"
#include "library/wrap.h"

namespace cairn::library {

CAIRN_WRAP("socket", int, Socket, int domain, int type, int protocol);
CAIRN_WRAP("epoll_create1", int, EpollCreate, int flags);
CAIRN_WRAP("eventfd", int, EventFd, unsigned count, int flags);
CAIRN_WRAP("pipe2", int, Pipe, int* ends, int flags);
CAIRN_WRAP("recvmsg", ssize_t, Receive, int fd, msghdr* message, int flags);
CAIRN_WRAP("close", int, Close, int fd);
CAIRN_WRAP("SSL_do_handshake", int, Handshake, SSL* ssl);
CAIRN_WRAP("getaddrinfo", int, Resolve, const char* host, const char* port, const addrinfo* hints,
           addrinfo** found);

namespace {

struct ForkState {
  Mutex mu;  // held across the fork
  CondVar undelayed;
  int delays CAIRN_GUARDED_BY(mu) = 0;
  std::unordered_set<int> descriptors CAIRN_GUARDED_BY(mu);
};

ForkState* fork_state = nullptr;

void BeforeFork() CAIRN_THREAD_ANNOTATION(acquire_capability(fork_state->mu)) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(1);
  fork_state->mu.lock();
  while (fork_state->delays > 0) {
    if (!fork_state->undelayed.WaitFor(fork_state->mu, deadline - std::chrono::steady_clock::now())) break;
  }
}

void AfterForkInParent() CAIRN_THREAD_ANNOTATION(release_capability(fork_state->mu)) {
  fork_state->mu.unlock();
}

void AfterForkInChild() CAIRN_REQUIRES(fork_state->mu) {
  for (const int fd : fork_state->descriptors) RealClose(fd);
  fork_state = new ForkState;  // threads that do not exist here may be waiting for the old one
  HandleTable::StartOver();
}

// A program that has closed a standard stream may still print to it, or dup2 onto it.
int AboveStandardStreams(int fd) {
  if (fd < 0 || fd > STDERR_FILENO) return fd;
  const int moved = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
  if (moved < 0) return fd;
  RealClose(fd);
  return moved;
}

template <typename Open>
int Registered(const Open& open) {
  const MutexLock lock(fork_state->mu);
  const int fd = AboveStandardStreams(open());
  if (fd >= 0) fork_state->descriptors.insert(fd);
  return fd;
}

}  // namespace

void InstallForkHandlers() {
  fork_state = new ForkState;
  HandleTable::Get();  // a fork must not find it half initialized
  pthread_atfork(BeforeFork, AfterForkInParent, AfterForkInChild);
}

ForkDelay::ForkDelay() {
  const MutexLock lock(fork_state->mu);
  ++fork_state->delays;
}

ForkDelay::~ForkDelay() {
  const MutexLock lock(fork_state->mu);
  if (--fork_state->delays == 0) fork_state->undelayed.NotifyAll();
}

int WrappedSocket(int domain, int type, int protocol) {
  return Registered([&] { return RealSocket(domain, type, protocol); });
}

int WrappedEpollCreate(int flags) {
  return Registered([&] { return RealEpollCreate(flags); });
}

int WrappedEventFd(unsigned count, int flags) {
  return Registered([&] { return RealEventFd(count, flags); });
}

int WrappedPipe(int* ends, int flags) {
  const MutexLock lock(fork_state->mu);
  if (RealPipe(ends, flags) != 0) return -1;
  for (int i = 0; i < 2; ++i) ends[i] = AboveStandardStreams(ends[i]);
  fork_state->descriptors.insert(ends, ends + 2);
  return 0;
}

// A chunkserver on this machine passes its files. A child that kept them would keep their space in use.
ssize_t WrappedReceive(int fd, msghdr* message, int flags) {
  const ssize_t received = RealReceive(fd, message, flags);
  if (received < 0) return received;
  for (cmsghdr* part = CMSG_FIRSTHDR(message); part != nullptr; part = CMSG_NXTHDR(message, part)) {
    if (part->cmsg_level != SOL_SOCKET || part->cmsg_type != SCM_RIGHTS) continue;
    for (size_t at = 0; CMSG_LEN(at + sizeof(int)) <= part->cmsg_len; at += sizeof(int)) {
      int passed = -1;
      std::memcpy(&passed, CMSG_DATA(part) + at, sizeof(passed));
      passed = Registered([passed] { return passed; });
      std::memcpy(CMSG_DATA(part) + at, &passed, sizeof(passed));
    }
  }
  return received;
}

int WrappedClose(int fd) {
  {
    const MutexLock lock(fork_state->mu);
    fork_state->descriptors.erase(fd);
    // A socket must not slip into a child in between. A file may wait for its disk, so not under the lock.
    int type = 0;
    socklen_t length = sizeof(type);
    const int error = errno;
    if (getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &length) == 0) return RealClose(fd);
    errno = error;
  }
  return RealClose(fd);
}

int WrappedResolve(const char* host, const char* port, const addrinfo* hints, addrinfo** found) {
  const ForkDelay delay;
  return RealResolve(host, port, hints, found);
}

int WrappedHandshake(SSL* ssl) {
  const ForkDelay delay;
  return RealHandshake(ssl);
}

}  // namespace cairn::library
