#include "common/net/stream.h"

#include <sys/socket.h>

#include <utility>

#include "common/net/zero_copy_sender.h"

namespace cairn::net {
namespace {

msghdr MessageOf(std::span<const iovec> parts) {
  return {.msg_iov = const_cast<iovec*>(parts.data()), .msg_iovlen = parts.size()};
}

class TcpStream final : public Stream {
 public:
  explicit TcpStream(Socket socket) : socket_(std::move(socket)) {}

  ssize_t Read(std::span<const iovec> parts) override {
    if (parts.size() == 1) return recv(fd(), parts[0].iov_base, parts[0].iov_len, 0);
    return readv(fd(), parts.data(), static_cast<int>(parts.size()));
  }
  ssize_t Write(std::span<const iovec> parts, More more) override {
    const msghdr message = MessageOf(parts);
    return sendmsg(fd(), &message, MSG_NOSIGNAL | (more == More::kFollows ? MSG_MORE : 0));
  }
  void Shutdown(Direction direction) override {
    shutdown(fd(), direction == Direction::kWrite ? SHUT_WR : SHUT_RDWR);
  }
  int fd() const override { return socket_.fd(); }

  bool Hold(uint64_t request_id, const SharedBytes& payload) override {
    return zero_copy_.Hold(request_id, payload);
  }
  ssize_t WriteHeld(std::span<const std::byte> rest) override { return zero_copy_.Send(socket_, rest); }
  void Release(uint64_t request_id) override { zero_copy_.Release(request_id); }

 private:
  ZeroCopySender zero_copy_;
  Socket socket_;
};

}  // namespace

std::unique_ptr<Stream> MakeTcpStream(Socket socket) {
  return std::make_unique<TcpStream>(std::move(socket));
}

ssize_t PeekFirstBytes(int fd, std::span<uint8_t> bytes) {
  return recv(fd, bytes.data(), bytes.size(), MSG_PEEK | MSG_DONTWAIT);
}

}  // namespace cairn::net
