#include "chunkserver/relay/forwarder.h"

#include <algorithm>

#include "common/log.h"
#include "common/memory_limit.h"
#include "common/wire/relay.h"

namespace cairn::chunkserver {

Forwarder::Forwarder(Push push, size_t lanes)
    : push_(std::move(push)),
      scale_(std::max<size_t>(1, lanes / 2)),
      max_bytes_(WithinMemory(scale_ * kMaxBytes, 8)),
      max_bytes_per_target_(std::max(kMaxBytesPerTarget, max_bytes_ / (kMaxBytes / kMaxBytesPerTarget))) {}

void Forwarder::SetAddress(ServerId server, const std::string& address) {
  const MutexLock lock(mu_);
  targets_[server].peer = {server, address};
}

std::string Forwarder::AddressOf(ServerId server) const {
  const MutexLock lock(mu_);
  const auto found = targets_.find(server);
  return found == targets_.end() ? "" : found->second.peer.address;
}

bool Forwarder::Forward(ServerId server, Uuid token, const net::SharedBytes& payload) {
  const MutexLock lock(mu_);
  if (const auto found = targets_.find(server); found != targets_.end()) {
    Target& target = found->second;
    const bool fits = target.pushes < scale_ * kMaxPushesPerTarget &&
                      target.bytes + payload.size() <= max_bytes_per_target_ &&
                      stats_.queued_bytes + payload.size() <= max_bytes_;
    if (fits && !target.failed) {
      Start(target, token, payload);
      return true;
    }
    if (target.failed && target.pushes == 0) Start(target, {}, {});
  }
  ++stats_.failures;
  return false;
}

Forwarder::Stats Forwarder::stats() const {
  const MutexLock lock(mu_);
  return stats_;
}

void Forwarder::Start(Target& target, Uuid token, const net::SharedBytes& payload) {
  ++target.pushes;
  target.bytes += payload.size();
  stats_.queued_bytes += payload.size();
  push_(target.peer, net::SharedBytes::Own(wire::Encode(wire::PushRequest{token})), payload,
        [this, &target, bytes = payload.size()](const Status& status, std::span<const std::byte>,
                                                const net::SharedBytes&) { Finish(target, bytes, status); });
}

void Forwarder::Finish(Target& target, size_t bytes, const Status& status) {
  const MutexLock lock(mu_);
  --target.pushes;
  target.bytes -= bytes;
  stats_.queued_bytes -= bytes;
  if (status.ok()) {
    stats_.forwarded_bytes += bytes;
  } else if (bytes != 0) {
    ++stats_.failures;
    if (!target.failed)
      CAIRN_LOG(Info, "cannot relay writes, so clients send them directly: {}", status.message());
  }
  target.failed = !status.ok();
}

}  // namespace cairn::chunkserver
