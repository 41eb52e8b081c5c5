#include "master/tails/tail_connections.h"

#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <span>

#include "common/net/socket.h"

namespace cairn::master {
namespace {

constexpr int64_t kTailStallMs = 200;  // in the middle of a message
constexpr int64_t kTailAbandonedNanos = 5 * kNanosPerSecond;

int64_t TailNow() { return SystemClock::Get()->NowNanos(); }

}  // namespace

Status TailConnections::Link::Send(const std::string& request) {
  // A late reply must not pass for that to the next request.
  if (unanswered_since_ns) CAIRN_RETURN_IF_ERROR(Receive(0).status());
  unanswered_since_ns = TailNow();
  if (!socket->Write(std::as_bytes(std::span(request)))) socket->Cancel();
  return Status::Ok();
}

Result<proto::TailReply> TailConnections::Link::Receive(int64_t deadline_ns) {
  if (!socket->AwaitInput(std::max<int64_t>(0, deadline_ns - TailNow()) / kNanosPerMilli)) {
    if (unanswered_since_ns < TailNow() - kTailAbandonedNanos) socket->Cancel();
    return Status(StatusCode::kTimeout, "it confirms too late; check its disk and the network");
  }
  proto::TailReply reply;
  if (const auto bytes = socket->Read();
      bytes && reply.ParseFromArray(bytes->data(), static_cast<int>(bytes->size()))) {
    unanswered_since_ns.reset();
    return reply;
  }
  const Status lost(StatusCode::kUnavailable, "the connection was lost");
  socket->Break(lost);
  socket->Cancel();
  return Status(lost);
}

Result<std::shared_ptr<TailConnections::Link>> TailConnections::Dial(const std::string& name,
                                                                     const std::string& address) const {
  auto link = std::make_shared<Link>();
  if (name != options_.own_name) {
    CAIRN_ASSIGN_OR_RETURN(link->socket, net::MessageSocket::Connect(address, {.connect_timeout_ms = 1'000,
                                                                               .silence_ms = kTailStallMs,
                                                                               .security = options_.security,
                                                                               .alpn = net::kAlpnTail}));
    return link;
  }
  std::array<int, 2> ends{};
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) != 0)
    return ErrnoStatus(errno, "socketpair");
  link->socket = std::make_unique<net::MessageSocket>(net::MakeTcpStream(net::Socket(ends[0])), 0);
  options_.own_service->Serve(net::MakeTcpStream(net::Socket(ends[1])), [] { return true; });
  return link;
}

Status TailConnections::Reach(const std::string& name, const std::string& address) {
  const bool needs_tls = name != options_.own_name && options_.needs_tls();
  const MutexLock lock(mu_);
  Peer& peer = peers_[name];
  if (peer.link.ok()) {
    const net::MessageSocket& socket = *(*peer.link)->socket;
    if (peer.address == address && !socket.Closed() && (socket.tls() != nullptr || !needs_tls))
      return Status::Ok();
    peer.link = Status(StatusCode::kUnavailable, "the connection was lost");
  }
  const auto dial = [this, name, address] {
    auto link = Dial(name, address);
    const MutexLock dialed(mu_);
    peers_[name] = {address, std::move(link), TailNow() + kNanosPerSecond};
  };
  if (TailNow() >= peer.next_dial_ns && dialer_.TrySubmit(dial)) peer.next_dial_ns = INT64_MAX;
  return peer.link.status();
}

std::vector<Result<proto::TailReply>> TailConnections::Call(const std::vector<std::string>& names,
                                                            const proto::TailRequest& request,
                                                            int64_t timeout_ns) {
  std::vector<Result<std::shared_ptr<Link>>> links;
  {
    const MutexLock lock(mu_);
    for (const std::string& name : names) links.push_back(peers_[name].link);
  }
  const std::string bytes = request.SerializeAsString();
  for (auto& link : links) {
    if (const Status sent = link.ok() ? (*link)->Send(bytes) : link.status(); !sent.ok()) link = sent;
  }
  const int64_t deadline_ns = TailNow() + timeout_ns;
  std::vector<Result<proto::TailReply>> replies(names.size(), proto::TailReply());
  // The last one asked is likely the last to answer, and then the others cost no wait.
  for (size_t i = links.size(); i-- > 0;)
    replies[i] = links[i].ok() ? (*links[i])->Receive(deadline_ns) : links[i].status();
  return replies;
}

}  // namespace cairn::master
