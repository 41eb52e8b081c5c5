#include "master/service/address_prober.h"

#include <algorithm>

#include "common/net/event_loop.h"

namespace cairn::master {
namespace {

constexpr int64_t kProbeTickNanos = 250 * kNanosPerMilli;
// Long enough for a name service whose first server is dead.
constexpr int64_t kProbeTimeoutNanos = 10 * kNanosPerSecond;
// A new server refuses greetings until it has stored its id, and a busy one may miss a deadline.
constexpr int kProbeFailuresInARow = 3;

}  // namespace

AddressProber::AddressProber(net::EventLoop* loop, SocketThread* sockets, ServerRegistry* servers,
                             Uuid cluster, int64_t period_ms, std::shared_ptr<net::LinkSecurity> security)
    : loop_(loop),
      sockets_(sockets),
      servers_(servers),
      period_ns_(period_ms * kNanosPerMilli),
      client_(loop, {.cluster = cluster,
                     .kind = wire::PeerKind::kTool,
                     .name = "the master's address probe",
                     .backoff_max_ms = 100,
                     .socket_buffer_bytes = 0,
                     .security = std::move(security)}) {
  loop_->Post([this] { sockets_->WithCore([this] { Tick(); }); });
}

void AddressProber::Tick() {
  const int64_t now_ns = loop_->clock()->NowNanos();
  for (const auto& [id, server] : servers_->all()) {
    Target& target = targets_[id];
    if (!server.up || target.probing) continue;
    if (target.registered_ns != server.registered_ns) target = {.registered_ns = server.registered_ns};
    if (now_ns < target.next_ns) continue;
    target.probing = true;
    client_.Call(
        {id, server.address}, wire::MessageType::kQuery,
        net::SharedBytes::Own(wire::Encode(wire::QueryRequest())), {}, now_ns + kProbeTimeoutNanos,
        [this, probed = id](const Status& status, std::span<const std::byte>, const net::SharedBytes&) {
          sockets_->WithCore([this, probed, status] { OnResult(probed, status); });
        });
  }
  loop_->AddTimer(now_ns + kProbeTickNanos, [this] { sockets_->WithCore([this] { Tick(); }); });
}

void AddressProber::OnResult(ServerId id, const Status& status) {
  Target& target = targets_[id];
  target.probing = false;
  if (status.code() == StatusCode::kCancelled) return;
  if (status.ok()) client_.Disconnect(id, "the probe is over");
  ServerInfo* server = servers_->Find(id);
  if (server == nullptr || !server->up || server->registered_ns != target.registered_ns) return;
  target.failures = status.ok() ? 0 : std::min(target.failures + 1, kProbeFailuresInARow);
  target.next_ns = loop_->clock()->NowNanos() + (status.ok() ? period_ns_ : kNanosPerSecond);
  server->reached = status.ok();
  server->unreachable = target.failures == kProbeFailuresInARow ? status.message() : "";
}

}  // namespace cairn::master
