// Connections that speak frames: sessions of clients, and control streams of chunkservers, which say so with
// their first frame. Frames on one side, the core's inbox and channels on the other.
//
// Thread-safety: on the core's loop. The core may use the channels while the socket thread runs that loop.
#pragma once

#include <memory>
#include <string>

#include "common/net/buffer_pool.h"
#include "common/net/event_loop.h"
#include "common/net/stream.h"
#include "master/runtime/event_queue.h"

namespace cairn::net {
class ControlConnection;
struct UnfinishedBudget;
}

namespace cairn::master {

class LoadGauge;
class SocketThread;

// What a connection needs of its term.
struct CoreLink {
  EventQueue* inbox;
  SocketThread* sockets;
  LoadGauge* load;
};

// Serves one connection until it ends. The term, `loop` and `pool` outlive it. `unfinished`: shared by the connections of its host.
std::shared_ptr<net::ControlConnection> ServeFrames(CoreLink core, net::EventLoop* loop, net::BufferPool* pool,
                                                    std::unique_ptr<net::Stream> stream, std::string peer, std::shared_ptr<void> slot,
                                                    std::shared_ptr<net::UnfinishedBudget> unfinished);

}  // namespace cairn::master
