// The masters' ports, in place of master/service: turns frames into events of the leader that serves there,
// and answers probes. Checkers and faults can watch, change or drop the messages.
//
// Thread-safety: none.
#pragma once

#include <functional>
#include <memory>
#include <string_view>
#include <vector>

#include "tests/sim/os/network.h"
#include "tests/sim/service/masters.h"

namespace cairn::sim::service {

class MasterGateway {
 public:
  // A tap returns false to drop the message. Its connection is the master's end.
  template <typename Message>
  using Taps = std::vector<std::function<bool(Connection&, Message&)>>;

  MasterGateway(World* world, Network* network, Masters* masters);

  Taps<proto::ClientMessage> from_client;
  Taps<proto::MasterMessage> to_client;
  Taps<proto::ChunkserverMessage> from_server;
  Taps<proto::MasterToChunkserver> to_server;
  bool trace_messages = false;

 private:
  class Peer;

  World& world_;
  Masters& masters_;
};

}  // namespace cairn::sim::service
