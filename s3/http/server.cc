#include "s3/http/server.h"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>

#include <array>

#include "common/clock.h"
#include "common/http/connections.h"
#include "common/net/address.h"
#include "common/net/tls_handshake.h"
#include "s3/wire/errors.h"

namespace cairn::s3 {
namespace {

constexpr int64_t kHeadMs = 10'000;
constexpr int64_t kLingerMs = 30'000;
constexpr int64_t kDrainMs = 8'000;  // below the ten seconds that container engines grant
constexpr size_t kMaxQueuedConnections = 1024;
constexpr int kMaxUnsentBytes = 128 << 10;  // or each slow reader would hold megabytes of the kernel's memory
constexpr std::chrono::milliseconds kServerPause{20};

int64_t NowMs() { return SystemClock::Get()->NowNanos() / kNanosPerMilli; }

}  // namespace

class Server::Connection final : public Channel {
 public:
  Connection(Server* server, int fd, http::Connections::Ticket ticket)
      : server_(*server), fd_(fd), ticket_(ticket), stream_(net::MakeTcpStream(net::Socket(fd))) {
    server_.connections_->Run(ticket_);
  }
  ~Connection() override {
    server_.connections_->Leave(ticket_);
    --server_.open_;
  }

  void Serve() {
    Limit(kHeadMs);
    if (!Wait(POLLIN) || !ShakeHands()) return;
    std::string unread;
    while (ServeRequest(&unread)) {
      Limit(server_.options_.idle_ms);
      if (unread.empty() && !stream_->HasBuffered() && !Wait(POLLIN)) return;
    }
    Linger();
  }

  Result<size_t> Receive(std::span<char> buffer) override {
    for (;;) {
      const ssize_t length = stream_->ReadBytes(std::as_writable_bytes(buffer));
      if (length >= 0) return static_cast<size_t>(length);
      if (errno != EAGAIN && errno != EINTR) return size_t{0};
      if (!Wait(POLLIN)) return Refuse(kRequestTimeout, "the rest of the request did not come in time");
    }
  }

  Status Send(std::string_view first, std::string_view second) override {
    while (!first.empty() || !second.empty()) {
      if (first.empty()) std::swap(first, second);
      const std::array<iovec, 2> parts{{{const_cast<char*>(first.data()), first.size()},
                                        {const_cast<char*>(second.data()), second.size()}}};
      const ssize_t length =
          stream_->Write(std::span(parts).first(second.empty() ? 1 : 2), net::Stream::More::kNo);
      if (length < 0 && (errno == EAGAIN || errno == EINTR) && Wait(POLLOUT)) continue;
      if (length < 0) return Refuse(kRequestTimeout, "the client does not take the answer");
      const size_t of_first = std::min<size_t>(length, first.size());
      first.remove_prefix(of_first);
      second.remove_prefix(length - of_first);
    }
    return Status::Ok();
  }

  void SetTenant(Share* tenant) override {
    if (tenant_ != nullptr) tenant_->EndTurn();
    tenant_ = tenant;
    if (tenant_ != nullptr) tenant_->BeginTurn();
    Limit(kHeadMs);
  }

 private:
  void Limit(int64_t limit_ms) { deadline_ms_ = NowMs() + limit_ms; }

  int UnconfirmedBytes() const {
    int bytes = 0;
    (void)ioctl(fd_, SIOCOUTQ, &bytes);
    return bytes;
  }

  // A socket becomes writable only when much of its queue has left, so a slow reader is judged by that queue.
  bool WaitForProgress(int16_t events) {
    pollfd watched{fd_, events, 0};
    tenant_->EndTurn();
    for (int before = UnconfirmedBytes();
         TEMP_FAILURE_RETRY(poll(&watched, 1, static_cast<int>(server_.options_.idle_ms))) == 0;) {
      const int now = UnconfirmedBytes();
      if (events != POLLOUT || now >= std::exchange(before, now)) break;
    }
    tenant_->BeginTurn();
    return watched.revents != 0;
  }

  bool Wait(int16_t events) {
    if (tenant_ != nullptr) return WaitForProgress(events);
    std::array<pollfd, 2> watched{{{fd_, events, 0}, {server_.stopping_.fd(), POLLIN, 0}}};
    const auto ready = [&](int64_t limit_ms) {
      return limit_ms > 0 &&
             TEMP_FAILURE_RETRY(poll(watched.data(), watched.size(), static_cast<int>(limit_ms))) > 0;
    };
    // A client that asks promptly must not lose its connection under the request.
    if (!ready(std::min<int64_t>(1000, deadline_ms_ - NowMs()))) {
      server_.connections_->WaitsSince(ticket_, NowMs());
      (void)ready(deadline_ms_ - NowMs());
      server_.connections_->WaitsSince(ticket_, -1);
    }
    return watched[0].revents != 0 && watched[1].revents == 0;
  }

  bool ShakeHands() {
    uint8_t first = 0;
    if (!server_.options_.tls || net::PeekFirstBytes(fd_, {&first, 1}) != 1 || first != net::kTlsFirstByte)
      return true;
    handshake_ = std::make_unique<net::TlsHandshake>(
        std::move(stream_), net::TlsAccept{.context = server_.options_.tls(), .alpns = {net::kAlpnHttp}});
    if (!handshake_->Run([this](int16_t events) { return Wait(events); }).ok()) return false;
    stream_ = handshake_->TakeStream();
    return true;
  }

  bool ServeRequest(std::string* unread) {
    Exchange exchange(this, unread);
    Limit(kHeadMs);
    Status head = exchange.ReadHead();
    if (Is(head, kIncompleteBody)) return false;
    if (server_.options_.tls && stream_->tls() == nullptr)
      head = Refuse(kInvalidRequest, "this port serves HTTPS: use https:// in the endpoint");
    if (server_.open_ > server_.options_.max_connections)
      exchange.CloseAfterwards();  // others wait for a thread
    Limit(server_.options_.idle_ms);
    server_.handler_(exchange, head);
    return exchange.reusable();
  }

  // Closing with unread input resets the connection, and a client that still sends would never see the error.
  void Linger() {
    stream_->Shutdown(net::Stream::Direction::kWrite);
    const int64_t end_ms = NowMs() + kLingerMs;
    deadline_ms_ = end_ms;
    std::vector<char> unwanted(kMaxHeadBytes);
    for (Result<size_t> length = size_t{1}; length.ok() && *length > 0 && NowMs() < end_ms;)
      length = Receive(unwanted);
  }

  Server& server_;
  const int fd_;
  const http::Connections::Ticket ticket_;
  std::unique_ptr<net::Stream> stream_;
  std::unique_ptr<net::TlsHandshake> handshake_;  // keeps the socket of a failed one open until Leave
  int64_t deadline_ms_ = 0;                       // unless it has a tenant
  Share* tenant_ = nullptr;
};

Server::Server(const ServerOptions& options)
    : options_(options),
      stopping_(eventfd(0, EFD_CLOEXEC)),
      connections_(std::make_unique<http::Connections>()),
      workers_("http", WorkerPool::OnDemand{options.max_connections}) {}

Server::~Server() { Stop(); }

Result<std::unique_ptr<Server>> Server::Listen(const ServerOptions& options) {
  std::unique_ptr<Server> server(new Server(options));
  if (!server->stopping_) return ErrnoStatus(errno, "eventfd");
  CAIRN_ASSIGN_OR_RETURN(net::HostPort where, net::ParseHostPort(options.address));
  CAIRN_ASSIGN_OR_RETURN(auto addresses, net::Resolve(where, /*passive=*/true));
  if (where.port == 0) addresses.resize(1);
  Status failure;
  for (const net::SocketAddress& address : addresses) {
    Result<net::Socket> listener = net::Listen(address, SOMAXCONN, /*ipv6_only=*/addresses.size() > 1);
    failure = listener.status();
    if (failure.cause() == Cause::kAddressInUse) return Status(StatusCode::kBusy, failure.message());
    if (listener.ok()) server->listeners_.push_back(*std::move(listener));
  }
  if (server->listeners_.empty()) return failure;
  CAIRN_ASSIGN_OR_RETURN(const net::SocketAddress bound, net::LocalAddress(server->listeners_.front()));
  server->address_ = bound.ToString();
  return server;
}

void Server::Start(Handler handler) {
  handler_ = std::move(handler);
  acceptor_ = std::thread([this] { AcceptAll(); });
}

void Server::AcceptAll() {
  std::vector<pollfd> watched{{stopping_.fd(), POLLIN, 0}};
  for (const net::Socket& listener : listeners_) watched.push_back({listener.fd(), POLLIN, 0});
  while (poll(watched.data(), watched.size(), -1) < 0 || watched[0].revents == 0) {
    for (const net::Socket& listener : listeners_) {
      net::Socket socket(accept4(listener.fd(), nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC));
      if (socket) {
        Admit(std::move(socket));
      } else if (errno != EAGAIN) {
        std::this_thread::sleep_for(kServerPause);  // out of descriptors
      }
    }
  }
}

void Server::Admit(net::Socket socket) {
  http::Connections::Ticket ticket;
  if (open_ >= options_.max_connections + kMaxQueuedConnections ||
      !connections_->Enter(socket.fd(), http::PeerOf(socket.fd()), open_ >= options_.max_connections,
                           &ticket))
    return;
  ++open_;
  net::SetStreamOptions(socket, 0);
  (void)setsockopt(socket.fd(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &kMaxUnsentBytes, sizeof kMaxUnsentBytes);
  net::SocketAddress peer{.length = sizeof(sockaddr_storage)};
  if (getpeername(socket.fd(), reinterpret_cast<sockaddr*>(&peer.storage), &peer.length) == 0)
    net::AvoidPacingWithinMachine(socket, peer);
  // If the system gives no thread now, the next connection tries again.
  (void)workers_.Submit([this, fd = socket.Release(), ticket] { Connection(this, fd, ticket).Serve(); });
}

void Server::Stop() {
  if (!acceptor_.joinable()) return;
  (void)eventfd_write(stopping_.fd(), 1);
  acceptor_.join();
  listeners_.clear();
  for (const int64_t end_ms = NowMs() + kDrainMs; open_ > 0 && NowMs() < end_ms;)
    std::this_thread::sleep_for(kServerPause);
  cutting_ = true;
  connections_->EndAll();
  workers_.Stop();
}

}  // namespace cairn::s3
