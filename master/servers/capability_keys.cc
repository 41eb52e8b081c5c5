#include "master/servers/capability_keys.h"

#include <algorithm>
#include <cstdlib>
#include <string_view>
#include <utility>

#include "master/access/access_state.h"
#include "master/log/commit_pipeline.h"
#include "master/runtime/channels.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/servers/server_registry.h"
#include "master/servers/server_sender.h"
#include "master/state/tenants/volumes.h"

namespace cairn::master {
namespace {

constexpr std::string_view kCapabilityKeysKey = "security/capability-keys";
constexpr int64_t kKeyRotationSeconds = 3600;

bool GetsCapabilityKeys(const ServerInfo& server) {
  return server.channel != nullptr && server.channel->principal().role == security::Role::kChunkserver;
}

}  // namespace

void CapabilityKeys::Start() {
  deps_.access.Subscribe([this](const AccessChange& change) {
    if (change.kind == AccessChange::Kind::kMode && signing_) return TellServers();
    Rotate();
  });
  if (deps_.access.capability_secret().empty()) return;
  const auto stored = deps_.pipeline.reader().Get(Family::kMeta, kCapabilityKeysKey);
  if (!stored || !record_.ParseFromString(*stored) || record_.newest() == 0) return Rotate();
  SignWithNewest();
}

void CapabilityKeys::Tick() {
  if (!signing_) return;
  if (switch_ns_) {
    if (deps_.time.now() >= *switch_ns_ || AllKnowNewest()) SignWithNewest();
  } else if (std::abs(deps_.time.wall() / kNanosPerSecond - record_.rotated_unix_seconds()) >=
             kKeyRotationSeconds) {
    NewGeneration(record_.newest());
  }
}

void CapabilityKeys::Rotate() {
  if (!deps_.access.capability_secret().empty()) NewGeneration(0);
}

void CapabilityKeys::NewGeneration(uint64_t kept) {
  const int64_t unix_seconds = std::max<int64_t>(deps_.time.wall() / kNanosPerSecond, 0);
  // By the clock, so that a restored backup does not walk through keys that were withdrawn since.
  record_.set_newest(std::max(record_.newest() + 1, static_cast<uint64_t>(unix_seconds)));
  record_.set_previous(kept);
  record_.set_rotated_unix_seconds(unix_seconds);
  deps_.pipeline.Write(
      [this](MetaTxn* txn) { txn->Put(Family::kMeta, kCapabilityKeysKey, record_.SerializeAsString()); });
  if (!switch_ns_) switch_ns_ = deps_.time.now() + LeaseMs() * kNanosPerMilli / 4;
  if (!signing_) SignWithNewest();
  TellServers();
}

void CapabilityKeys::SignWithNewest() {
  signing_.emplace(record_.newest(),
                   security::DeriveCapabilityKey(deps_.access.capability_secret(), record_.newest()));
  switch_ns_.reset();
}

bool CapabilityKeys::AllKnowNewest() const {
  return std::ranges::all_of(listeners_, [this](const auto& entry) {
    const ServerInfo* server = deps_.servers.Find(entry.first);
    return server == nullptr || !GetsCapabilityKeys(*server) || entry.second.generation == record_.newest();
  });
}

void CapabilityKeys::TellServers() {
  if (!signing_) return;
  for (auto& [id, listener] : listeners_) {
    listener.behind = !listener.ready;
    if (const ServerInfo* server = deps_.servers.Find(id); server != nullptr && listener.ready) Tell(*server);
  }
}

void CapabilityKeys::OnRegistered(const ServerInfo& server, proto::RegisterReply* reply) {
  listeners_[server.id] = {};
  if (signing_) *reply->mutable_security() = SecurityFor(server);
}

void CapabilityKeys::OnHeartbeat(const ServerInfo& server, const proto::Heartbeat& heartbeat) {
  const Listener heard{.ready = true, .generation = heartbeat.key_generation()};
  if (std::exchange(listeners_[server.id], heard).behind) Tell(server);
}

void CapabilityKeys::Tell(const ServerInfo& server) {
  if (!server.features.Has(Feature::kSecurity)) return;
  proto::MasterToChunkserver message;
  *message.mutable_security() = SecurityFor(server);
  deps_.to_servers.SendToServer(server.id, std::move(message));
}

proto::ServerSecurity CapabilityKeys::SecurityFor(const ServerInfo& server) const {
  proto::ServerSecurity told;
  told.set_mode(static_cast<proto::SecurityMode>(deps_.access.mode()));
  told.set_lease_ms(static_cast<uint32_t>(LeaseMs()));
  const auto& revoked = deps_.access.revoked();
  // A server that was revoked in this round may still be connected.
  if (!GetsCapabilityKeys(server) || revoked.contains(server.channel->principal().id)) return told;
  for (const proto::VolumeRecord& volume : AllVolumes(deps_.pipeline.reader())) {
    if (volume.bytes_per_second() != 0)
      (*told.mutable_volume_bytes_per_second())[volume.id()] = volume.bytes_per_second();
  }
  told.mutable_revoked()->Add(revoked.begin(), revoked.end());
  for (const uint64_t generation : {record_.newest(), record_.previous()}) {
    if (generation == 0) continue;
    (*told.mutable_capability_keys())[generation] =
        security::DeriveCapabilityKey(deps_.access.capability_secret(), generation);
  }
  return told;
}

// With a shorter term, healthy servers would count as cut off between two heartbeats.
int64_t CapabilityKeys::LeaseMs() const {
  return std::max(deps_.options.session_lease_ms, int64_t{3} * deps_.options.heartbeat_ms);
}

}  // namespace cairn::master
