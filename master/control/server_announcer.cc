#include "master/control/server_announcer.h"

#include <utility>

#include "master/runtime/round_clock.h"
#include "master/servers/server_registry.h"
#include "master/sessions/session_registry.h"
#include "master/sessions/session_sender.h"

namespace cairn::master {
namespace {

constexpr int64_t kAnnounceNanos = 200 * kNanosPerMilli;

}  // namespace

void ServerAnnouncer::Run() {
  if (!tell_servers_ || deps_.time.now() < next_ns_) return;
  tell_servers_ = false;
  next_ns_ = deps_.time.now() + kAnnounceNanos;
  proto::MasterMessage message;
  for (proto::ServerAddress& address : deps_.servers.Addresses()) {
    *message.mutable_notice()->mutable_servers()->add_servers() = std::move(address);
  }
  for (const auto& [id, session] : deps_.sessions.all()) {
    if (session.channel == nullptr) continue;
    deps_.to_sessions.Send(id, message);
    deps_.sessions.Find(id)->servers_version = deps_.servers.version();
  }
}

}  // namespace cairn::master
