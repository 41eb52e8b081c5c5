#include "common/net/tls_connect.h"

#include <poll.h>
#include <sys/epoll.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "common/net/name_cache.h"
#include "common/net/tls_handshake.h"

namespace cairn::net {
namespace {

constexpr int64_t kGiveUpPollMillis = 100;

// Drives a handshake on an event loop, which owns it meanwhile.
class LoopHandshake final : public FdHandler, public std::enable_shared_from_this<LoopHandshake> {
 public:
  LoopHandshake(EventLoop* loop, Socket socket, StreamDone done)
      : loop_(loop), socket_(std::move(socket)), done_(std::move(done)) {}

  void Dial(const TlsDial& dial, int64_t timeout_ms) {
    Watch(EPOLLOUT, timeout_ms);
    handshake_ = std::make_unique<TlsHandshake>(MakeTcpStream(std::move(socket_)), dial);
  }

  void Accept(const TlsAccept& accept, int64_t timeout_ms) {
    accept_ = accept;
    Watch(EPOLLIN | EPOLLRDHUP, timeout_ms);
  }

  void AllowPlaintext() { plaintext_allowed_ = true; }

  void OnEvents(uint32_t events) override {
    if (!handshake_) {
      uint8_t first = 0;
      if (PeekFirstBytes(socket_, {&first, 1}) < 0 && (errno == EAGAIN || errno == EINTR)) return;
      if (plaintext_allowed_ && first != kTlsFirstByte) return Finish(MakeTcpStream(std::move(socket_)));
      // A server that is behind would never catch up if it signed for those who have given up.
      if ((events & EPOLLRDHUP) != 0)
        return Finish(Status(StatusCode::kUnavailable, "the peer left before the TLS handshake"));
      if (!accept_.context)
        return Finish(Status(StatusCode::kUnavailable, "there is no certificate for TLS"));
      handshake_ = std::make_unique<TlsHandshake>(MakeTcpStream(std::move(socket_)), accept_);
    }
    const Result<TlsHandshake::Next> next = handshake_->Step();
    if (!next.ok()) return Finish(next.status());
    if (*next == TlsHandshake::Next::kDone) return Finish(std::unique_ptr<Stream>(handshake_->TakeStream()));
    loop_->Modify(watch_, *next == TlsHandshake::Next::kRead ? EPOLLIN : EPOLLOUT);
  }

 private:
  void Watch(uint32_t events, int64_t timeout_ms) {
    watch_ = loop_->Watch(socket_.fd(), events, shared_from_this());
    timer_ = loop_->AddTimer(loop_->clock()->NowNanos() + timeout_ms * kNanosPerMilli,
                             [self = shared_from_this()] {
                               self->Finish(Status(StatusCode::kUnavailable, "no TLS handshake in time"));
                             });
  }

  void Finish(Result<std::unique_ptr<Stream>> result) {
    loop_->Unwatch(watch_);
    loop_->CancelTimer(timer_);
    done_(std::move(result));
  }

  EventLoop* const loop_;
  Socket socket_;  // until the handshake has it
  const StreamDone done_;
  TlsAccept accept_;
  bool plaintext_allowed_ = false;
  std::unique_ptr<TlsHandshake> handshake_;
  EventLoop::WatchId watch_ = 0;
  EventLoop::TimerId timer_ = 0;
};

Status CannotConnect(const std::string& why) { return {StatusCode::kUnavailable, "cannot connect: " + why}; }

Status AwaitSocket(pollfd waiting, int64_t deadline_ns, const std::function<bool()>& give_up) {
  for (;;) {
    const int64_t left_ms = (deadline_ns - SystemClock::Get()->NowNanos()) / kNanosPerMilli;
    if (left_ms <= 0) return CannotConnect("no connection in time");
    if (give_up && give_up()) return CannotConnect("given up");
    const int ready = poll(&waiting, 1, static_cast<int>(std::min(left_ms, kGiveUpPollMillis)));
    if (ready > 0) return Status::Ok();
    if (ready < 0 && errno != EINTR) return CannotConnect(std::strerror(errno));
  }
}

Result<Socket> ConnectSocket(const SocketAddress& to, int64_t deadline_ns,
                             const std::function<bool()>& give_up) {
  Result<Socket> socket = StartConnect(to, /*buffer_bytes=*/0);
  if (!socket.ok()) return CannotConnect(socket.status().message());
  CAIRN_RETURN_IF_ERROR(AwaitSocket({.fd = socket->fd(), .events = POLLOUT}, deadline_ns, give_up));
  if (const int error = ConnectError(*socket); error != 0) return CannotConnect(std::strerror(error));
  return socket;
}

}  // namespace

void AcceptTls(EventLoop* loop, Socket socket, const TlsAccept& accept, StreamDone done, int64_t timeout_ms) {
  std::make_shared<LoopHandshake>(loop, std::move(socket), std::move(done))->Accept(accept, timeout_ms);
}

void AcceptTlsOrPlain(EventLoop* loop, Socket socket, const TlsAccept& accept, StreamDone done,
                      int64_t timeout_ms) {
  const auto handshake = std::make_shared<LoopHandshake>(loop, std::move(socket), std::move(done));
  handshake->AllowPlaintext();
  handshake->Accept(accept, timeout_ms);
}

void DialTls(EventLoop* loop, Socket socket, const TlsDial& dial, StreamDone done, int64_t timeout_ms) {
  std::make_shared<LoopHandshake>(loop, std::move(socket), std::move(done))->Dial(dial, timeout_ms);
}

Result<std::unique_ptr<Stream>> DialTls(Socket socket, const TlsDial& dial, int64_t timeout_ms,
                                        const std::function<bool()>& give_up) {
  const int fd = socket.fd();
  const int64_t deadline_ns = SystemClock::Get()->NowNanos() + timeout_ms * kNanosPerMilli;
  TlsHandshake handshake(MakeTcpStream(std::move(socket)), dial);
  CAIRN_RETURN_IF_ERROR(handshake.Run(
      [&](int16_t events) { return AwaitSocket({.fd = fd, .events = events}, deadline_ns, give_up).ok(); }));
  return std::unique_ptr<Stream>(handshake.TakeStream());
}

Result<std::unique_ptr<Stream>> DialStream(const std::string& address, const TlsDial& dial,
                                           int64_t timeout_ms, const std::function<bool()>& give_up) {
  const auto where = ParseHostPort(address);
  if (!where.ok()) return CannotConnect(where.status().message());
  const auto addresses = ResolveCached(*where, give_up);
  if (!addresses.ok()) return CannotConnect(addresses.status().message());
  // Not before: a name service whose first server is dead answers after 5 s.
  const Clock& clock = *SystemClock::Get();
  const int64_t deadline_ns = clock.NowNanos() + timeout_ms * kNanosPerMilli;
  Result<Socket> socket = CannotConnect("the name has no address");
  for (size_t i = 0; i < addresses->size() && !socket.ok(); ++i) {
    socket = ConnectSocket((*addresses)[i], ShareOfTime(clock.NowNanos(), deadline_ns, addresses->size() - i),
                           give_up);
  }
  if (!socket.ok()) return socket.status();
  PreferOverBulkData(socket->fd());
  if (!dial.context) return MakeTcpStream(*std::move(socket));
  return DialTls(*std::move(socket), dial, (deadline_ns - clock.NowNanos()) / kNanosPerMilli, give_up);
}

}  // namespace cairn::net
