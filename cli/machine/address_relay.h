// An HTTPS proxy on the loopback interface, through which this machine's etcd member reaches peers whose
// addresses have all changed. etcd keeps those addresses in its log, and changes one only with a quorum.
//
// The relay does not know which old address became which new one. It connects each tunnel to a random peer;
// etcd refuses the certificate of a wrong one, and dials again. TLS stays end to end.
//
// Thread-safety: one owner. It has threads of its own, which the destructor ends.
#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "common/net/socket.h"

namespace cairn::cli {

class AddressRelay {
 public:
  // `peers` must not be empty.
  static Result<std::unique_ptr<AddressRelay>> Start(std::vector<net::SocketAddress> peers);
  ~AddressRelay();
  AddressRelay(const AddressRelay&) = delete;
  AddressRelay& operator=(const AddressRelay&) = delete;

  // For HTTPS_PROXY.
  const std::string& url() const { return url_; }

 private:
  AddressRelay(net::Socket listener, std::string url, std::vector<net::SocketAddress> peers);

  void AcceptTunnels();
  void RunTunnel(const net::Socket& member, const net::SocketAddress& peer) const;

  const net::Socket listener_;
  const std::string url_;
  const std::vector<net::SocketAddress> peers_;
  std::atomic<bool> stopping_{false};
  std::thread acceptor_;
};

}  // namespace cairn::cli
