// Host names to addresses without blocking the event loop. A name service whose first server is dead takes 5 s for each name, so they are
// looked up beside each other.
// Thread-safety: Lookup may be called from any thread.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "common/net/address.h"
#include "common/status.h"

namespace cairn::net {

class Resolver {
 public:
  using Callback = std::function<void(Result<std::vector<SocketAddress>>)>;

  Resolver() = default;
  ~Resolver();  // lookups that are running fail; the others are dropped
  Resolver(const Resolver&) = delete;
  Resolver& operator=(const Resolver&) = delete;

  // `done` runs on a thread of the resolver, or on this one if the system gives none. The producer bounds the number of lookups.
  void Lookup(HostPort where, Callback done);

 private:
  static constexpr size_t kMaxThreads = 8;

  void Run();

  std::mutex mu_;
  std::condition_variable wake_;
  std::deque<std::pair<HostPort, Callback>> queue_;  // guarded by mu_
  bool stopping_ = false;                            // guarded by mu_
  size_t idle_ = 0;                                  // guarded by mu_
  std::vector<std::thread> threads_;                 // guarded by mu_; started as they are needed
};

}  // namespace cairn::net
