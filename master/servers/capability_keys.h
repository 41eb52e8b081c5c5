// Rotates the keys of chunk capabilities, and tells the chunkservers whom to serve (docs/design/security.md).
//
//   store a new generation -> send its key -> heartbeats confirm it -> sign with it
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "common/ids.h"
#include "common/security/capability.h"
#include "proto/cairn/cluster.pb.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

class AccessState;
class CommitPipeline;
class RoundClock;
class ServerRegistry;
class ServerSender;
struct CoreOptions;
struct ServerInfo;

class CapabilityKeys {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    CommitPipeline& pipeline;
    AccessState& access;
    const ServerRegistry& servers;
    ServerSender& to_servers;
  };

  explicit CapabilityKeys(const Deps& deps) : deps_(deps) {}

  // Call after AccessState::Start.
  void Start();
  void Tick();
  // Every capability issued so far expires within a lease term. Does nothing in an open cluster.
  void Rotate();
  // Something that ServerSecurity shows has changed.
  void TellServers();

  void OnRegistered(const ServerInfo& server, proto::RegisterReply* reply);
  // Call before the heartbeat is answered: the answer confirms that the server has missed nothing.
  void OnHeartbeat(const ServerInfo& server, const proto::Heartbeat& heartbeat);

  // Null in an open cluster.
  security::CapabilityKey* signing_key() { return signing_ ? &*signing_ : nullptr; }

 private:
  struct Listener {
    bool ready = false;       // it has the reply to its registration, which nothing may precede
    bool behind = false;      // it has yet to be told of a change
    uint64_t generation = 0;  // the newest that it has confirmed
  };

  // `kept`: the generation that stays valid beside the new one, or 0.
  void NewGeneration(uint64_t kept);
  void SignWithNewest();
  bool AllKnowNewest() const;
  void Tell(const ServerInfo& server);
  proto::ServerSecurity SecurityFor(const ServerInfo& server) const;
  int64_t LeaseMs() const;

  const Deps deps_;
  proto::CapabilityKeysRecord record_;
  std::optional<security::CapabilityKey> signing_;
  std::optional<int64_t> switch_ns_;  // when the newest key is used even if some servers are silent
  std::map<ServerId, Listener> listeners_;
};

}  // namespace cairn::master
