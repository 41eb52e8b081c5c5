// A client's connections to the simulated chunkservers. Requests arrive in order or break their connection,
// and a copy may arrive long afterwards; replies may be late or lost.
//
// Thread-safety: none. May be destroyed once its process has crashed, with requests under way.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "client/io/transport.h"
#include "common/clock.h"
#include "common/net/buffer_pool.h"
#include "tests/sim/service/chunk_watch.h"
#include "tests/sim/service/data_server.h"
#include "tests/sim/service/fiber_executor.h"

namespace cairn::sim::service {

class DataTransport final : public client::Transport {
 public:
  // `servers` are in the order of their ids. `after_reply` runs when the data path has handled a reply.
  DataTransport(World* world, NodeId node, const Clock* clock, std::vector<DataServer> servers,
                FiberExecutor* fibers, ChunkWatch* watch, std::function<void()> after_reply);

  void Call(const net::Peer& peer, wire::MessageType type, net::SharedBytes meta, net::SharedBytes data,
            int64_t deadline_ns, Callback done) override;
  Outcome CallBlocking(const net::Peer& peer, wire::MessageType type, std::span<const std::byte> meta,
                       int64_t timeout_ms, const UseReply& use) override;
  Load Outstanding(ServerId server) const override;
  net::BufferPool& pool() override { return pool_; }

 private:
  struct Pending {
    ServerId server;
    size_t bytes = 0;
    Callback done;
  };

  // These do nothing if the request has ended already.
  void Complete(uint64_t request, const DataFrame& reply);
  void Fail(uint64_t request, StatusCode code, const char* why);
  void BreakConnection(uint64_t request);

  World& world_;
  const NodeId node_;
  const Clock& clock_;
  const std::vector<DataServer> servers_;
  FiberExecutor& fibers_;
  ChunkWatch& watch_;
  const std::function<void()> after_reply_;
  net::BufferPool pool_{size_t{4} << 20};
  std::map<uint64_t, Pending> pending_;
  uint64_t next_request_ = 0;
};

}  // namespace cairn::sim::service
