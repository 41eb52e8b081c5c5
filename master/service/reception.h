// Accepts the connections to the master's port on a thread of its own, so that probes and MasterService are
// answered while the core thread waits for etcd or a disk. Clients and chunkservers are handed to the
// current term, or refused with the reason if there is none. TLS handshakes run here too.
//
// Thread-safety: one thread.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "master/service/connections.h"
#include "master/service/handshake_pool.h"
#include "master/service/join_service.h"
#include "master/service/leadership.h"
#include "master/service/local_issuer.h"
#include "master/service/service_port.h"

namespace cairn::master {

class Reception {
 public:
  using StreamHandler =
      std::function<void(std::unique_ptr<net::Stream> stream, std::string peer, std::shared_ptr<void> slot)>;

  // The two functions take over a gRPC connection, in plaintext or with TLS, on the port's thread.
  Reception(MasterContext& context, Leadership& leadership, std::function<void(int fd)> to_grpc,
            StreamHandler to_secure_grpc);
  ~Reception();

  Status Start();
  int port() const { return port_.port(); }

 private:
  void OnTls(net::Socket socket, const std::string& peer, const std::shared_ptr<void>& slot);
  void OnPeer(std::unique_ptr<net::Stream> stream, std::string peer, std::shared_ptr<void> slot);
  void OnJoin(std::unique_ptr<net::Stream> stream, const std::string& peer, std::shared_ptr<void> slot);
  bool AdmitGrpc(int fd, const std::string& peer);
  // Why a client or chunkserver is not served, whatever it asks for.
  Status CheckLink(const net::Stream& stream) const;
  proto::MasterProbe ProbeFor(const security::Principal& asker);
  // A short-lived connection that answers a probe and nothing else.
  std::shared_ptr<net::ControlConnection> Answer(std::unique_ptr<net::Stream> stream, std::string peer,
                                                 std::shared_ptr<void> slot);
  void CloseAfter(int64_t nanos, const std::shared_ptr<net::ControlConnection>& connection);
  // Logs refusals, and follows the cluster's limits on sessions.
  void WatchPort();

  MasterContext& context_;
  Leadership& leadership_;
  const std::function<void(int fd)> to_grpc_;
  const StreamHandler to_secure_grpc_;
  GrpcConnections grpc_connections_;
  net::BufferPool pool_;
  net::EventLoopThread thread_;
  JoinService joins_;
  LocalIssuer local_issuer_;
  HandshakePool handshakes_{thread_.loop()};
  ServicePort port_;
};

}  // namespace cairn::master
