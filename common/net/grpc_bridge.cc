#include "common/net/grpc_bridge.h"

#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <array>
#include <cerrno>
#include <cstddef>
#include <utility>

#include "common/ids.h"

namespace cairn::net {
namespace {

constexpr size_t kBridgeBufferBytes = 32u << 10;

// gRPC tells a handler only the address of its connection's other end, so that end gets a unique one. A
// descriptor's number would pass to the next caller while calls of the last one still run.
Result<std::string> NameForGrpc(const Socket& socket) {
  const std::string name = "cairn-bridge-" + Uuid::Random().ToString();
  sockaddr_un address{.sun_family = AF_UNIX};
  name.copy(&address.sun_path[1], name.size());
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + name.size());
  if (bind(socket.fd(), reinterpret_cast<const sockaddr*>(&address), size) != 0) {
    return ErrnoStatus(errno, "name a socket for gRPC");
  }
  return "unix-abstract:" + name;
}

}  // namespace

// Copies both ways between two streams. One is read only when the other has taken all that came before.
class GrpcBridge::Pump final : public FdHandler, public std::enable_shared_from_this<Pump> {
 public:
  Pump(EventLoop* loop, std::unique_ptr<Stream> outer, std::unique_ptr<Stream> inner,
       std::function<void()> ended)
      : loop_(loop), ended_(std::move(ended)) {
    outer_.stream = std::move(outer);
    inner_.stream = std::move(inner);
  }

  void OnEvents(uint32_t) override {
    const bool open = Copy(outer_, inner_) && Copy(inner_, outer_);
    Await(outer_, open ? Wanted(outer_, inner_) : 0);
    Await(inner_, open ? Wanted(inner_, outer_) : 0);
    if (!open) ended_();
  }

 private:
  struct Side {
    std::unique_ptr<Stream> stream;
    std::array<std::byte, kBridgeBufferBytes> buffer{};
    std::span<const std::byte> unsent;  // read from this side
    EventLoop::WatchId watch = 0;
    uint32_t events = 0;
  };

  static bool MayRetry() { return errno == EAGAIN || errno == EINTR; }

  // False: `from` has ended, and all it said was passed on.
  static bool Copy(Side& from, Side& to) {
    do {
      if (from.unsent.empty()) {
        const ssize_t bytes = from.stream->ReadBytes(from.buffer);
        if (bytes <= 0) return bytes < 0 && MayRetry();
        from.unsent = std::span(from.buffer).first(static_cast<size_t>(bytes));
      }
      const ssize_t sent = to.stream->WriteBytes(from.unsent);
      if (sent < 0 && MayRetry()) return true;
      // A side that takes no more may have left a last answer, so only reading it ends the connection.
      if (sent < 0) to.stream->Shutdown(Stream::Direction::kBoth);
      from.unsent = from.unsent.subspan(sent < 0 ? from.unsent.size() : static_cast<size_t>(sent));
    } while (from.stream->HasBuffered());
    return true;
  }

  static uint32_t Wanted(const Side& side, const Side& other) {
    return (side.unsent.empty() ? uint32_t{EPOLLIN} : 0u) | (other.unsent.empty() ? 0u : uint32_t{EPOLLOUT});
  }

  // Without events a side is not watched at all: its hang-up would be reported without end.
  void Await(Side& side, uint32_t events) {
    if (std::exchange(side.events, events) == events) return;
    loop_->Unwatch(side.watch);
    if (events != 0) side.watch = loop_->Watch(side.stream->fd(), events, shared_from_this());
  }

  EventLoop* const loop_;
  const std::function<void()> ended_;
  Side outer_;
  Side inner_;
};

Result<Socket> GrpcBridge::Carry(std::unique_ptr<Stream> stream, std::string address,
                                 std::shared_ptr<void> slot) {
  std::array<int, 2> ends{};
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends.data()) != 0) {
    return ErrnoStatus(errno, "make a socket pair for gRPC");
  }
  Socket ours(ends[0]);
  Socket theirs(ends[1]);
  CAIRN_ASSIGN_OR_RETURN(const std::string name, NameForGrpc(ours));
  if (const TlsPeer* const peer = stream->tls()) {
    const MutexLock lock(mu_);
    callers_[name] = {*peer, std::move(address)};
  }
  auto pump = std::make_shared<Pump>(thread_.loop(), std::move(stream), MakeTcpStream(std::move(ours)),
                                     [this, name, slot = std::move(slot)] { Forget(name); });
  thread_.loop()->Post([pump = std::move(pump)] { pump->OnEvents(0); });
  return theirs;
}

std::optional<GrpcBridge::Caller> GrpcBridge::CallerOf(std::string_view grpc_peer) const {
  const MutexLock lock(mu_);
  const auto found = callers_.find(grpc_peer);
  if (found == callers_.end()) return std::nullopt;
  return found->second;
}

void GrpcBridge::Forget(const std::string& name) {
  const MutexLock lock(mu_);
  callers_.erase(name);
}

}  // namespace cairn::net
