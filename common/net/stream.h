// The bytes of one connection. Frames, sessions, blocking calls and HTTP all read and write through this
// interface, so a layer such as TLS is one more implementation.
//
// Results follow read(2) and write(2): a count, 0 at the end of the input, or -1 with errno. A stream blocks
// if its socket does. No call raises SIGPIPE. Bytes that a write did not take must come first in the next
// one, from any address and in any parts: TLS may have encrypted them already.
//
// Thread-safety: one reader and one writer at a time, which may be different threads; Shutdown from any
// thread.
#pragma once

#include <sys/types.h>
#include <sys/uio.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

#include "common/net/shared_bytes.h"
#include "common/net/socket.h"

namespace cairn::net {

struct TlsPeer;  // common/net/tls_context.h

class Stream {
 public:
  enum class More : uint8_t {
    kNo,
    kFollows
  };  // kFollows: another write comes at once and may share a packet
  enum class Direction : uint8_t { kWrite, kBoth };

  virtual ~Stream() = default;  // closes the connection

  virtual ssize_t Read(std::span<const iovec> parts) = 0;
  virtual ssize_t Write(std::span<const iovec> parts, More more) = 0;
  virtual void Shutdown(Direction direction) = 0;
  // For poll, epoll and socket options, never for I/O.
  virtual int fd() const = 0;
  // Read has bytes that were taken from the socket already, so fd() would not report them.
  virtual bool HasBuffered() const { return false; }
  // Null: plaintext.
  virtual const TlsPeer* tls() const { return nullptr; }

  // Zero-copy sends (zero_copy_sender.h), which a stream that transforms bytes does not offer. After Hold
  // returned true, send the payload with WriteHeld, and Release it when the peer has answered the request.
  virtual bool Hold(uint64_t request_id, const SharedBytes& payload) { return false; }
  virtual ssize_t WriteHeld(std::span<const std::byte> rest) { return WriteBytes(rest); }
  virtual void Release(uint64_t request_id) {}

  ssize_t ReadBytes(std::span<std::byte> buffer) {
    const iovec part{buffer.data(), buffer.size()};
    return Read({&part, 1});
  }
  ssize_t WriteBytes(std::span<const std::byte> bytes) {
    const iovec part{const_cast<std::byte*>(bytes.data()), bytes.size()};
    return Write({&part, 1}, More::kNo);
  }
};

// Precondition: the socket is connected.
std::unique_ptr<Stream> MakeTcpStream(Socket socket);

// Looks at a connection's first byte, without taking it or waiting, to choose its protocol.
ssize_t PeekFirstBytes(int fd, std::span<uint8_t> bytes);
inline ssize_t PeekFirstBytes(const Socket& socket, std::span<uint8_t> bytes) {
  return PeekFirstBytes(socket.fd(), bytes);
}

}  // namespace cairn::net
