// Answers a leader's pieces. Each connection has a thread that reads, syncs and replies, so a piece costs one
// wake-up.
//
// Thread-safety: any thread.
#pragma once

#include <deque>
#include <functional>
#include <memory>

#include "common/mutex.h"
#include "common/net/message_socket.h"
#include "common/worker_pool.h"
#include "master/replication/witness.h"

namespace cairn::master {

class TailService {
 public:
  explicit TailService(Witness* witness) : witness_(*witness) {}
  ~TailService();

  // `allowed` is asked before each request.
  void Serve(std::unique_ptr<net::Stream> stream, std::function<bool()> allowed);

 private:
  static constexpr size_t kMostConnections = 8;

  void Answer(net::MessageSocket& socket, const std::function<bool()>& allowed);

  Witness& witness_;
  Mutex mu_;
  std::deque<std::weak_ptr<net::MessageSocket>> open_ CAIRN_GUARDED_BY(mu_);
  WorkerPool threads_{"witness", WorkerPool::OnDemand{kMostConnections + 1}};
};

}  // namespace cairn::master
