// Accepts the connections to the master's port on a thread of its own, so that probes and MasterService are
// answered while the core thread waits for etcd or a disk. Clients and chunkservers are handed to the
// current term, or refused with the reason if there is none.
//
// Thread-safety: one thread.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "master/service/connections.h"
#include "master/service/leadership.h"
#include "master/service/service_port.h"

namespace cairn::master {

class Reception {
 public:
  // `to_grpc` takes over a descriptor, on the port's thread.
  Reception(MasterContext& context, Leadership& leadership, std::function<void(int fd)> to_grpc);
  ~Reception();

  Status Start();
  int port() const { return port_.port(); }

 private:
  void OnPeer(net::Socket socket, std::string peer, std::shared_ptr<void> slot);
  void OnGrpc(net::Socket socket, const std::string& peer);
  // A short-lived connection that answers a probe and nothing else.
  std::shared_ptr<net::ControlConnection> Answer(net::Socket socket, std::string peer,
                                                 std::shared_ptr<void> slot);
  void LogRefusals();

  MasterContext& context_;
  Leadership& leadership_;
  const std::function<void(int fd)> to_grpc_;
  GrpcConnections grpc_connections_;
  net::BufferPool pool_;
  net::EventLoopThread thread_;
  ServicePort port_;
};

}  // namespace cairn::master
