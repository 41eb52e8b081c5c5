// Runs the TLS handshakes of the master's port on threads of their own.
//
// After a failover all peers connect at once, and each gives up within seconds. Served together or in order,
// nearly all would be gone before their handshakes ended. So only a few run at a time, and the newest
// connection goes first.
//
// Thread-safety: the thread of `home`, which also runs every `done`. Destroy it after that loop has stopped.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <set>

#include "common/net/event_loop.h"
#include "common/net/tls_connect.h"

namespace cairn::master {

class HandshakePool {
 public:
  // Not called if the handshake fails.
  using Done = std::function<void(std::unique_ptr<net::Stream>)>;

  explicit HandshakePool(net::EventLoop* home);

  void Accept(net::Socket socket, net::TlsAccept accept, Done done);

 private:
  struct Job {
    net::Socket socket;
    net::TlsAccept accept;
    Done done;
    std::unique_ptr<net::Stream> stream = nullptr;
  };

  void StartWaiting();
  void Start(const std::shared_ptr<Job>& job);
  void Release(uint64_t number);

  net::EventLoop* const home_;
  std::deque<std::shared_ptr<Job>> waiting_;  // bounded by the port's limit on connections
  std::set<uint64_t> running_;
  uint64_t started_ = 0;
  std::deque<net::EventLoopThread> threads_;
};

}  // namespace cairn::master
