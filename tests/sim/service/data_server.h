// The data plane of a simulated chunkserver: decodes a wire request, lets the Server carry it out and encodes
// the reply. Replicas keep tokens, so bytes become cells on the way in and bytes again on the way out
// (file_bytes.h). A request that no correct client sends fails the run.
//
// Thread-safety: none.
#pragma once

#include <functional>

#include "common/net/shared_bytes.h"
#include "common/wire/messages.h"
#include "tests/sim/server.h"
#include "tests/sim/service/file_bytes.h"

namespace cairn::sim::service {

struct DataFrame {
  net::SharedBytes meta;
  net::SharedBytes data;
};

// Has no state of its own: a request carries a copy, because it may outlive its sender.
class DataServer {
 public:
  using Respond = std::function<void(const DataFrame&)>;

  DataServer(World* world, Server* server, MutationTable* mutations)
      : world_(*world), server_(*server), mutations_(*mutations) {}

  NodeId node() const { return server_.node(); }
  void Serve(NodeId client, wire::MessageType type, const DataFrame& request, const Respond& respond) const;

 private:
  Status Mutate(NodeId client, const DataFrame& frame, const Respond& respond) const;
  Status Read(const DataFrame& frame, const Respond& respond) const;
  Status Flush(const DataFrame& frame, const Respond& respond) const;
  Status Seal(const DataFrame& frame, const Respond& respond) const;
  // Takes the answers to `items` requests, in order, and then responds with all of them.
  ReplyFn CollectBatch(size_t items, const Respond& respond) const;

  World& world_;
  Server& server_;
  MutationTable& mutations_;
};

}  // namespace cairn::sim::service
