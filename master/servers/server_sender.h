// Addresses messages to chunkservers by id.
//
// Thread-safety: core thread only.
#pragma once

#include "common/ids.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::master {

class Outbox;
class ServerRegistry;

class ServerSender {
 public:
  struct Deps {
    Outbox& outbox;
    const ServerRegistry& servers;
  };

  explicit ServerSender(const Deps& deps) : deps_(deps) {}

  // Sent after this round's commit. Dropped if the server is not connected.
  void SendToServer(ServerId server, proto::MasterToChunkserver message);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
