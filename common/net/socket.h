// Sockets of the data plane, owned and with their options set.
// Thread-safety: a Socket is used by one thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>

#include "common/net/address.h"
#include "common/status.h"

namespace cairn::net {

class Socket {
 public:
  Socket() = default;
  explicit Socket(int fd) : fd_(fd) {}
  ~Socket() { Close(); }
  Socket(Socket&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  Socket& operator=(Socket&& other) noexcept {
    if (this != &other) {
      Close();
      fd_ = std::exchange(other.fd_, -1);
    }
    return *this;
  }

  int fd() const { return fd_; }
  explicit operator bool() const { return fd_ >= 0; }
  void Close();
  // The descriptor is the caller's from now on.
  int Release() { return std::exchange(fd_, -1); }

 private:
  int fd_ = -1;
};

// Starts a non-blocking connect; whether it succeeded is told by ConnectError once the socket is writable.
Result<Socket> StartConnect(const SocketAddress& to, int buffer_bytes);
int ConnectError(const Socket& socket);  // errno of the finished connect, 0 when connected
// Until when the first of so many addresses that are left may be tried: one that is silent leaves time for the others.
inline int64_t ShareOfTime(int64_t now_ns, int64_t deadline_ns, size_t addresses) {
  return now_ns + (deadline_ns - now_ns) / static_cast<int64_t>(addresses);
}

// For a thread that does nothing else than to wait for this one.
Status MakeBlocking(int fd);
inline Status MakeBlocking(const Socket& socket) { return MakeBlocking(socket.fd()); }

// A non-blocking listener. kUnavailable "address in use" and so on, with the address in the message.
// ipv6_only: leave the IPv4 side of a wildcard address to another listener.
Result<Socket> Listen(const SocketAddress& at, int backlog, bool ipv6_only);
Result<SocketAddress> LocalAddress(const Socket& socket);

// Non-blocking, no delay, keep-alive with a bound on silence, buffers of `buffer_bytes` where the system's
// limits allow that much (0, or beyond the limits: autotuned).
void SetStreamOptions(const Socket& socket, int buffer_bytes);
// Between two processes of one machine there is no network to protect, and a congestion control that paces (BBR) spends more on its timers
// than the transfer costs. Connections to other machines keep the system's choice. Precondition: connected, or connecting, to `peer`.
void AvoidPacingWithinMachine(const Socket& socket, const SocketAddress& peer);
// Marks a connection to or from the master as interactive, so that queues with priorities let it pass file data.
void PreferOverBulkData(int fd);
// Bytes written to the socket that the peer has not acknowledged; 0 if the system does not tell.
size_t UnackedSocketBytes(int fd);

}  // namespace cairn::net
