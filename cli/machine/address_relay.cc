#include "cli/machine/address_relay.h"

#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <list>
#include <random>
#include <string_view>
#include <utility>

#include "common/check.h"
#include "common/threads.h"

namespace cairn::cli {
namespace {

constexpr int kRelayPollMs = 100;
constexpr int kRelayPatienceMs = 2000;
constexpr size_t kMaxRelayTunnels = 128;
constexpr size_t kMaxConnectRequestBytes = 4096;

bool SocketIsReady(const net::Socket& socket, int16_t events, int timeout_ms) {
  pollfd waiting{.fd = socket.fd(), .events = events, .revents = 0};
  return poll(&waiting, 1, timeout_ms) > 0;
}

bool RelayBytes(const net::Socket& to, std::string_view bytes) {
  while (!bytes.empty()) {
    if (!SocketIsReady(to, POLLOUT, kRelayPatienceMs)) return false;
    const ssize_t sent = send(to.fd(), bytes.data(), bytes.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
    if (sent < 0 && errno != EAGAIN && errno != EINTR) return false;
    if (sent > 0) bytes.remove_prefix(static_cast<size_t>(sent));
  }
  return true;
}

// The member sends nothing more before it is answered.
bool ReadConnectRequest(const net::Socket& member) {
  std::string request;
  std::array<char, kMaxConnectRequestBytes> buffer{};
  while (!request.ends_with("\r\n\r\n")) {
    if (request.size() >= buffer.size() || !SocketIsReady(member, POLLIN, kRelayPatienceMs)) return false;
    const ssize_t length = recv(member.fd(), buffer.data(), buffer.size(), MSG_DONTWAIT);
    if (length <= 0) return false;
    request.append(buffer.data(), static_cast<size_t>(length));
  }
  return request.starts_with("CONNECT ");
}

}  // namespace

Result<std::unique_ptr<AddressRelay>> AddressRelay::Start(std::vector<net::SocketAddress> peers) {
  CAIRN_CHECK(!peers.empty(), "a relay needs a peer");
  net::SocketAddress loopback;
  CAIRN_CHECK(net::ParseNumeric({"127.0.0.1", 0}, &loopback));
  CAIRN_ASSIGN_OR_RETURN(net::Socket listener, net::Listen(loopback, SOMAXCONN, /*ipv6_only=*/false));
  CAIRN_ASSIGN_OR_RETURN(const net::SocketAddress bound, net::LocalAddress(listener));
  std::unique_ptr<AddressRelay> relay(
      new AddressRelay(std::move(listener), "http://" + bound.ToString(), std::move(peers)));
  relay->acceptor_ = StartThread([self = relay.get()] { self->AcceptTunnels(); });
  if (!relay->acceptor_.joinable())
    return Status(StatusCode::kResourceExhausted, "the system gives no thread for etcd's relay");
  return relay;
}

AddressRelay::AddressRelay(net::Socket listener, std::string url, std::vector<net::SocketAddress> peers)
    : listener_(std::move(listener)), url_(std::move(url)), peers_(std::move(peers)) {}

AddressRelay::~AddressRelay() {
  stopping_ = true;
  if (acceptor_.joinable()) acceptor_.join();
}

void AddressRelay::AcceptTunnels() {
  struct Tunnel {
    std::thread thread;
    std::atomic<bool> ended{false};
  };
  std::list<Tunnel> tunnels;
  std::minstd_rand dice(std::random_device{}());
  while (!stopping_) {
    tunnels.remove_if([](Tunnel& tunnel) {
      if (!tunnel.ended) return false;
      tunnel.thread.join();
      return true;
    });
    if (!SocketIsReady(listener_, POLLIN, kRelayPollMs)) continue;
    const auto member =
        std::make_shared<net::Socket>(accept4(listener_.fd(), nullptr, nullptr, SOCK_CLOEXEC));
    if (!*member || tunnels.size() >= kMaxRelayTunnels) continue;
    Tunnel& tunnel = tunnels.emplace_back();
    tunnel.thread = StartThread([this, &tunnel, member, peer = peers_[dice() % peers_.size()]] {
      RunTunnel(*member, peer);
      member->Close();
      tunnel.ended = true;
    });
    if (!tunnel.thread.joinable()) tunnels.pop_back();
  }
  for (Tunnel& tunnel : tunnels) tunnel.thread.join();
}

void AddressRelay::RunTunnel(const net::Socket& member, const net::SocketAddress& peer) const {
  if (!ReadConnectRequest(member)) return;
  const Result<net::Socket> other = net::StartConnect(peer, 0);
  if (!other.ok() || !SocketIsReady(*other, POLLOUT, kRelayPatienceMs) || net::ConnectError(*other) != 0)
    return;
  net::SetStreamOptions(member, 0);
  if (!RelayBytes(member, "HTTP/1.1 200 OK\r\n\r\n")) return;
  std::array<char, 16384> buffer{};
  while (!stopping_) {
    std::array<pollfd, 2> ends{{{member.fd(), POLLIN, 0}, {other->fd(), POLLIN, 0}}};
    if (poll(ends.data(), ends.size(), kRelayPollMs) <= 0) continue;
    for (const pollfd& end : ends) {
      if (end.revents == 0) continue;
      const ssize_t length = recv(end.fd, buffer.data(), buffer.size(), MSG_DONTWAIT);
      const net::Socket& to = end.fd == member.fd() ? *other : member;
      if (length <= 0 || !RelayBytes(to, {buffer.data(), static_cast<size_t>(length)})) return;
    }
  }
}

}  // namespace cairn::cli
