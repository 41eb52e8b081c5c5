#include "master/service/reception.h"

#include <utility>
#include <vector>

#include "common/log.h"
#include "common/net/address.h"
#include "master/service/serving_term.h"

namespace cairn::master {
namespace {

constexpr size_t kOtherConnections = 4096;  // chunkservers, administration, probes
constexpr size_t kOtherConnectionsOfHost = 256;
constexpr size_t kIdleProbeBytes = size_t{1} << 20;
constexpr int64_t kAnswerLifeNanos = 2 * kNanosPerSecond;

}  // namespace

Reception::Reception(MasterContext& context, Leadership& leadership, std::function<void(int fd)> to_grpc)
    : context_(context),
      leadership_(leadership),
      to_grpc_(std::move(to_grpc)),
      pool_(kIdleProbeBytes),
      thread_("port", &context.clock),
      port_(thread_.loop(), context.options.core.max_sessions + kOtherConnections,
            context.options.core.max_sessions_per_host + kOtherConnectionsOfHost,
            {.session = std::bind_front(&Reception::OnPeer, this),
             .probe = std::bind_front(&Reception::Answer, this),
             .grpc = std::bind_front(&Reception::OnGrpc, this)}) {}

Reception::~Reception() {
  port_.Stop();
  thread_.Stop();
}

Status Reception::Start() {
  CAIRN_RETURN_IF_ERROR(port_.Start(context_.options.listen));
  thread_.loop()->Post([this] { LogRefusals(); });
  return Status::Ok();
}

void Reception::OnPeer(net::Socket socket, std::string peer, std::shared_ptr<void> slot) {
  if (const auto term = context_.term.Borrow(); term != nullptr && term->leads())
    return term->Serve(std::move(socket), std::move(peer), std::move(slot));
  // kUnavailable makes peers of every release try the other masters that they know.
  Answer(std::move(socket), std::move(peer), std::move(slot))
      ->End({StatusCode::kUnavailable, leadership_.Probe().reason()});
}

void Reception::OnGrpc(net::Socket socket, const std::string& peer) {
  if (grpc_connections_.Admit(socket, net::HostOf(peer))) return to_grpc_(socket.Release());
  CAIRN_LOG(Warning, "a connection of {} for administration is refused: {} are open", peer,
            grpc_connections_.size());
}

std::shared_ptr<net::ControlConnection> Reception::Answer(net::Socket socket, std::string peer,
                                                          std::shared_ptr<void> slot) {
  net::ControlConnection::Handler handler;
  handler.message = [](std::span<const std::byte>) {};
  handler.probe = [this] {
    leadership_.NoteProbe();
    const std::string probe = leadership_.Probe().SerializeAsString();
    const auto bytes = std::as_bytes(std::span(probe));
    return std::vector<std::byte>(bytes.begin(), bytes.end());
  };
  auto connection =
      net::ControlConnection::Start(thread_.loop(), net::MakeTcpStream(std::move(socket)), std::move(peer),
                                    &pool_, {}, std::move(handler), std::move(slot));
  thread_.loop()->AddTimer(context_.clock.NowNanos() + kAnswerLifeNanos, [weak = std::weak_ptr(connection)] {
    if (const auto open = weak.lock()) open->Close({StatusCode::kTimeout, "the peer did not close"});
  });
  return connection;
}

void Reception::LogRefusals() {
  if (const std::string refused = port_.TakeRefused(); !refused.empty()) CAIRN_LOG(Warning, "{}", refused);
  thread_.loop()->AddTimer(context_.clock.NowNanos() + kNanosPerSecond, [this] { LogRefusals(); });
}

}  // namespace cairn::master
