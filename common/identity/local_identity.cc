#include "common/identity/local_identity.h"

#include <poll.h>
#include <sys/socket.h>

#include <cerrno>

#include "common/discovery/master_probe.h"
#include "common/identity/join_client.h"
#include "common/net/local_socket.h"
#include "common/net/name_cache.h"

namespace cairn::identity {
namespace {

constexpr size_t kMaxLocalReplyBytes = 64 << 10;
constexpr int kLocalPollMs = 20;

Status NoLocalMaster() { return {StatusCode::kNotFound, "no master on this machine issues certificates"}; }

// Asks the routing table, and sends nothing. The packaged daemons may not use netlink, and with
// ip_nonlocal_bind a bind alone accepts any address.
bool IsOwnAddress(const net::SocketAddress& address) {
  const net::Socket socket(::socket(address.family(), SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (address.family() == AF_INET) {  // otherwise a secondary address is reached from the primary one
    net::SocketAddress source = address;
    reinterpret_cast<sockaddr_in&>(source.storage).sin_port = 0;
    if (bind(socket.fd(), source.get(), source.length) != 0) return false;
  }
  net::SocketAddress peer = address;
  if (connect(socket.fd(), address.get(), address.length) != 0 ||
      getpeername(socket.fd(), reinterpret_cast<sockaddr*>(&peer.storage), &peer.length) != 0)
    return false;
  const auto own = net::LocalAddress(socket);
  return own.ok() && net::HostOf(own->ToString()) == net::HostOf(peer.ToString());
}

// Probes by number, so that the answer comes from the very address that was checked.
Result<proto::MasterProbe> ProbeOwnMachine(const std::string& address, int64_t timeout_ms,
                                           const std::function<bool()>& give_up) {
  CAIRN_ASSIGN_OR_RETURN(const net::HostPort where, net::ParseHostPort(address));
  const auto resolved = net::ResolveCached(where);
  Result<proto::MasterProbe> probe = NoLocalMaster();
  if (!resolved.ok()) return probe;
  for (const net::SocketAddress& each : *resolved) {
    if (!probe.ok() && IsOwnAddress(each))
      probe = discovery::ProbeMaster(each.ToString(), timeout_ms, give_up);
  }
  return probe;
}

Result<proto::JoinReply> ExchangeLocally(const net::Socket& socket, const proto::JoinRequest& request,
                                         int64_t timeout_ms, const std::function<bool()>& give_up) {
  const std::string question = request.SerializeAsString();
  CAIRN_RETURN_IF_ERROR(net::SendLocally(socket, std::as_bytes(std::span(question)), {}));
  pollfd input{.fd = socket.fd(), .events = POLLIN, .revents = 0};
  for (int64_t waited_ms = kLocalPollMs; poll(&input, 1, kLocalPollMs) <= 0; waited_ms += kLocalPollMs) {
    if (waited_ms >= timeout_ms || (give_up && give_up()))
      return Status(StatusCode::kUnavailable, "no answer after " + std::to_string(waited_ms) + " ms");
  }
  std::vector<std::byte> answer(kMaxLocalReplyBytes);
  std::vector<net::Socket> files;
  CAIRN_ASSIGN_OR_RETURN(const size_t size, net::ReceiveLocally(socket, answer, 0, &files));
  proto::JoinReply reply;
  if (!reply.ParseFromArray(answer.data(), static_cast<int>(size)))
    return Status(StatusCode::kMalformed, "the answer on its local socket does not decode");
  CAIRN_RETURN_IF_ERROR(StatusOf(reply));
  return reply;
}

}  // namespace

Result<Identity> FetchLocalIdentity(const std::string& address, Purpose purpose, int64_t timeout_ms,
                                    const std::function<bool()>& give_up) {
  CAIRN_ASSIGN_OR_RETURN(const proto::MasterProbe probe, ProbeOwnMachine(address, timeout_ms, give_up));
  Uuid name;
  if (probe.security() == proto::SECURITY_OPEN || !Uuid::Parse(probe.local_socket(), &name))
    return NoLocalMaster();
  const auto socket = net::ConnectLocally(name, timeout_ms);
  if (!socket.ok()) {
    // Either the master has just stopped, or the port is forwarded to another machine.
    CAIRN_RETURN_IF_ERROR(ProbeOwnMachine(address, timeout_ms, give_up).status());
    return NoLocalMaster();
  }
  ucred issuer{};
  socklen_t length = sizeof issuer;
  if (getsockopt(socket->fd(), SOL_SOCKET, SO_PEERCRED, &issuer, &length) != 0)
    return ErrnoStatus(errno, "SO_PEERCRED");

  Identity identity;
  proto::JoinRequest request;
  request.set_local(purpose == Purpose::kChunkserver ? proto::ROLE_CHUNKSERVER : proto::ROLE_NONE);
  CAIRN_ASSIGN_OR_RETURN(identity.own.key, security::NewPrivateKey());
  CAIRN_ASSIGN_OR_RETURN(*request.mutable_public_key(), security::PublicKeyOf(identity.own.key));
  CAIRN_ASSIGN_OR_RETURN(const auto reply, ExchangeLocally(*socket, request, timeout_ms, give_up));
  CAIRN_ASSIGN_OR_RETURN(identity.facts, security::ReadCertificate(reply.certificate()));
  identity.own.certificate = reply.certificate();
  identity.authority = reply.authority();
  identity.issuer_uid = issuer.uid;
  identity.name = security::Describe(identity.facts.principal);
  identity.masters = {address};
  return identity;
}

}  // namespace cairn::identity
