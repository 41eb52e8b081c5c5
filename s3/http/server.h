// Accepts connections and gives each a thread, up to a number. Beyond it, one that waits for a request gives
// way (common/http/connections.h); a transfer never does.
//
// Thread-safety: Start and Stop from one thread; the handler is called from many.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <thread>
#include <vector>

#include "common/net/socket.h"
#include "common/net/tls_context.h"
#include "common/worker_pool.h"
#include "s3/http/exchange.h"

namespace cairn::http {
class Connections;
}

namespace cairn::s3 {

struct ServerOptions {
  std::string address;
  size_t max_connections = 10'000;
  int64_t idle_ms = 60'000;  // between requests, and without progress in one
  // If set, only HTTPS is served. Asked for each connection.
  std::function<std::shared_ptr<const net::TlsContext>()> tls;
};

class Server {
 public:
  // Answers the request, or the error in its head.
  using Handler = std::function<void(Exchange& exchange, const Status& head)>;

  // kBusy if the address is in use.
  static Result<std::unique_ptr<Server>> Listen(const ServerOptions& options);
  ~Server();

  void Start(Handler handler);
  // Gives the requests under way some seconds, then cuts them.
  void Stop();

  const std::string& address() const { return address_; }  // with the port that it got
  size_t connections() const { return open_; }
  bool cutting() const { return cutting_; }

 private:
  class Connection;

  explicit Server(const ServerOptions& options);
  void AcceptAll();
  void Admit(net::Socket socket);

  const ServerOptions options_;
  std::string address_;
  std::vector<net::Socket> listeners_;
  const net::Socket stopping_;  // an eventfd
  Handler handler_;
  const std::unique_ptr<http::Connections> connections_;
  std::atomic<size_t> open_{0};
  std::atomic<bool> cutting_{false};
  WorkerPool workers_;
  std::thread acceptor_;
};

}  // namespace cairn::s3
