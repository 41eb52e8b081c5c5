// Keeps peers that are not chunkservers of this cluster off the chunkservers' control streams.
//
// Thread-safety: core thread only.
#pragma once

#include "master/runtime/channels.h"

namespace cairn::master {

class AccessState;
class MetaReader;
class Outbox;
class ServerMembership;
class ServerRegistry;

class ServerAccess {
 public:
  struct Deps {
    Outbox& outbox;
    const MetaReader& meta;
    AccessState& access;
    ServerRegistry& servers;
    ServerMembership& membership;
  };

  explicit ServerAccess(const Deps& deps) : deps_(deps) {}

  void Start();
  // False if the event was a refused peer's message. Must come before the history gate, where a forged
  // mark would halt the master.
  bool Admit(const Event& event);

 private:
  void DisconnectRefused();

  const Deps deps_;
};

// Whether the peer may register as a chunkserver.
Status CheckChunkserver(const MetaReader& meta, const security::Principal& peer);

}  // namespace cairn::master
