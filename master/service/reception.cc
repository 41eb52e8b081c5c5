#include "master/service/reception.h"

#include <utility>
#include <vector>

#include "common/log.h"
#include "common/net/address.h"
#include "common/net/tls_connect.h"
#include "master/service/serving_term.h"

namespace cairn::master {
namespace {

constexpr size_t kOtherConnections = 4096;  // chunkservers, administration, probes
constexpr size_t kOtherConnectionsOfHost = 256;
constexpr size_t kIdleProbeBytes = size_t{1} << 20;
constexpr int64_t kAnswerLifeNanos = 2 * kNanosPerSecond;
constexpr int64_t kJoinLifeNanos = 20 * kNanosPerSecond;
constexpr size_t kMaxJoinRequestBytes = 64 << 10;

std::vector<std::byte> ControlBytesOf(const google::protobuf::MessageLite& message) {
  const std::string text = message.SerializeAsString();
  const auto bytes = std::as_bytes(std::span(text));
  return {bytes.begin(), bytes.end()};
}

auto InPlaintext(Reception::StreamHandler handler) {
  return [handler = std::move(handler)](net::Socket socket, std::string peer, std::shared_ptr<void> slot) {
    handler(net::MakeTcpStream(std::move(socket)), std::move(peer), std::move(slot));
  };
}

}  // namespace

Reception::Reception(MasterContext& context, Leadership& leadership, std::function<void(int fd)> to_grpc,
                     StreamHandler to_secure_grpc)
    : context_(context),
      leadership_(leadership),
      to_grpc_(std::move(to_grpc)),
      to_secure_grpc_(std::move(to_secure_grpc)),
      pool_(kIdleProbeBytes),
      thread_("port", &context.clock),
      joins_(context, leadership),
      local_issuer_(thread_.loop(), *context.authority),
      port_(thread_.loop(), context.options.core.max_sessions + kOtherConnections,
            context.options.core.max_sessions_per_host + kOtherConnectionsOfHost,
            {.session = InPlaintext(std::bind_front(&Reception::OnPeer, this)),
             .probe = InPlaintext(std::bind_front(&Reception::Answer, this)),
             .grpc =
                 [this](net::Socket socket, const std::string& peer) {
                   if (AdmitGrpc(socket.fd(), peer)) to_grpc_(socket.Release());
                 },
             .tls = std::bind_front(&Reception::OnTls, this),
             .tail = InPlaintext([this](auto stream, const auto&, const auto&) {
               leadership_.ServeTail(std::move(stream));
             })}) {}

Reception::~Reception() {
  port_.Stop();
  joins_.Stop();
  thread_.Stop();
}

Status Reception::Start() {
  CAIRN_RETURN_IF_ERROR(local_issuer_.Start());
  CAIRN_RETURN_IF_ERROR(port_.Start(context_.options.listen));
  thread_.loop()->Post([this] { WatchPort(); });
  return Status::Ok();
}

void Reception::OnTls(net::Socket socket, const std::string& peer, const std::shared_ptr<void>& slot) {
  const net::TlsAccept accept{
      context_.authority->context(),
      {net::kAlpnFrames, net::kAlpnProbe, net::kAlpnJoin, net::kAlpnTail, net::kAlpnGrpc}};
  if (accept.context == nullptr) return;
  const auto route = [this, peer, slot](std::unique_ptr<net::Stream> stream) {
    const std::string protocol = stream->tls()->alpn;
    if (protocol == net::kAlpnProbe) {
      Answer(std::move(stream), peer, slot);
    } else if (protocol == net::kAlpnJoin) {
      OnJoin(std::move(stream), peer, slot);
    } else if (protocol == net::kAlpnTail) {
      leadership_.ServeTail(std::move(stream));
    } else if (protocol != net::kAlpnGrpc) {
      OnPeer(std::move(stream), peer, slot);
    } else if (AdmitGrpc(stream->fd(), peer)) {
      to_secure_grpc_(std::move(stream), peer, slot);
    }
  };
  handshakes_.Accept(std::move(socket), accept, route);
}

Status Reception::CheckLink(const net::Stream& stream) const {
  if (stream.tls() != nullptr) return stream.tls()->refusal;
  if (context_.authority->mode() != security::Mode::kEnforced) return Status::Ok();
  if (context_.authority->status().ok()) return IdentityRequired();
  return {StatusCode::kUnavailable, "this master cannot serve yet; see its log"};
}

void Reception::OnPeer(std::unique_ptr<net::Stream> stream, std::string peer, std::shared_ptr<void> slot) {
  Status refusal = CheckLink(*stream);
  if (refusal.ok()) {
    if (const auto term = context_.term.Borrow(); term != nullptr && term->leads())
      return term->Serve(std::move(stream), std::move(peer), std::move(slot));
    // kUnavailable makes peers of every release try the other masters that they know.
    refusal = {StatusCode::kUnavailable, leadership_.Probe().reason()};
  }
  Answer(std::move(stream), std::move(peer), std::move(slot))->End(refusal);
}

void Reception::OnJoin(std::unique_ptr<net::Stream> stream, const std::string& peer,
                       std::shared_ptr<void> slot) {
  const auto unanswered = std::make_shared<std::weak_ptr<net::ControlConnection>>();
  net::ControlConnection::Handler handler;
  handler.message = [this, unanswered, tls = *stream->tls(),
                     host = net::HostOf(peer)](std::span<const std::byte> bytes) {
    if (unanswered->expired()) return;
    const auto send = [loop = thread_.loop(),
                       asker = std::exchange(*unanswered, {})](const proto::JoinReply& reply) {
      loop->Post([asker, answer = ControlBytesOf(reply)] {
        if (const auto open = asker.lock()) open->Send(answer);
      });
    };
    joins_.Answer({std::string(reinterpret_cast<const char*>(bytes.data()), bytes.size()), tls, host}, send);
  };
  const auto connection = net::ControlConnection::Start(thread_.loop(), std::move(stream), peer, &pool_,
                                                        {.max_message_bytes = kMaxJoinRequestBytes},
                                                        std::move(handler), std::move(slot));
  *unanswered = connection;
  CloseAfter(kJoinLifeNanos, connection);
}

bool Reception::AdmitGrpc(int fd, const std::string& peer) {
  if (grpc_connections_.Admit(fd, net::HostOf(peer))) return true;
  CAIRN_LOG(Warning, "a connection of {} for administration is refused: {} are open", peer,
            grpc_connections_.size());
  return false;
}

proto::MasterProbe Reception::ProbeFor(const security::Principal& asker) {
  proto::MasterProbe probe = leadership_.Probe();
  const security::Mode mode = context_.authority->mode();
  if (mode == security::Mode::kEnforced && asker.anonymous()) {
    const proto::MasterProbe full = std::exchange(probe, {});
    probe.set_cluster_id(full.cluster_id());
    probe.set_leads(full.leads());
    if (!full.leads()) probe.set_reason("this master does not lead");
  } else {
    leadership_.NoteProbe(asker);
  }
  probe.set_security(static_cast<proto::SecurityMode>(mode));
  if (mode != security::Mode::kOpen) probe.set_local_socket(local_issuer_.socket_name().ToString());
  return probe;
}

std::shared_ptr<net::ControlConnection> Reception::Answer(std::unique_ptr<net::Stream> stream,
                                                          std::string peer, std::shared_ptr<void> slot) {
  net::ControlConnection::Handler handler;
  handler.message = [](std::span<const std::byte>) {};
  handler.probe = [this, asker = stream->tls() == nullptr
                                     ? security::Principal()
                                     : stream->tls()->principal] { return ControlBytesOf(ProbeFor(asker)); };
  auto connection = net::ControlConnection::Start(thread_.loop(), std::move(stream), std::move(peer), &pool_,
                                                  {.max_message_bytes = kMaxJoinRequestBytes},
                                                  std::move(handler), std::move(slot));
  CloseAfter(kAnswerLifeNanos, connection);
  return connection;
}

void Reception::CloseAfter(int64_t nanos, const std::shared_ptr<net::ControlConnection>& connection) {
  thread_.loop()->AddTimer(context_.clock.NowNanos() + nanos, [weak = std::weak_ptr(connection)] {
    if (const auto open = weak.lock()) open->Close({StatusCode::kTimeout, "the peer did not close"});
  });
}

void Reception::WatchPort() {
  if (const std::string refused = port_.TakeRefused(); !refused.empty()) CAIRN_LOG(Warning, "{}", refused);
  if (const auto term = context_.term.Borrow()) {
    const auto [sessions, per_host] = term->session_limits();
    port_.SetLimits(sessions + kOtherConnections, per_host + kOtherConnectionsOfHost);
  }
  thread_.loop()->AddTimer(context_.clock.NowNanos() + kNanosPerSecond, [this] { WatchPort(); });
}

}  // namespace cairn::master
