// What the master's port has open, with the bounds that keep one misbehaving machine from others' places and memory.
//
// Thread-safety: SessionConnections on the core's loop, GrpcConnections on the port's.
#pragma once

#include <sys/types.h>

#include <functional>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/net/buffer_pool.h"
#include "common/net/control_connection.h"
#include "common/net/event_loop.h"
#include "common/net/slow_readers.h"
#include "common/net/socket.h"
#include "master/service/frame_service.h"

namespace cairn::master {

// Sessions and control streams. Once a second it ends those that only occupy a place: that say nothing, stop in the middle of a
// message, or do not read what is sent to them.
class SessionConnections {
 public:
  // Everything outlives it.
  SessionConnections(CoreLink core, net::EventLoop* loop, net::BufferPool* pool) : core_(core), loop_(loop), pool_(pool) {}
  void Serve(std::unique_ptr<net::Stream> stream, std::string peer, std::shared_ptr<void> slot);
  void StartSweep();
  void StopSweep();
  void CloseAll(const Status& why);

 private:
  void Sweep();
  std::shared_ptr<net::UnfinishedBudget> BudgetOf(const std::string& host);

  const CoreLink core_;
  net::EventLoop* const loop_;
  net::BufferPool* const pool_;
  net::EventLoop::TimerId timer_ = 0;
  std::vector<std::weak_ptr<net::ControlConnection>> connections_;
  std::unordered_map<std::string, std::weak_ptr<net::UnfinishedBudget>> budgets_;
};

// Connections that were handed to gRPC, which does not tell when they end: known by descriptor and inode of the socket.
class GrpcConnections {
 public:
  static constexpr size_t kMax = 512;
  static constexpr size_t kMaxPerHost = 128;

  // False: the host, or all together, have too many.
  bool Admit(int fd, const std::string& host);
  size_t size() const { return open_.size(); }

 private:
  struct Open {
    int fd;
    ino_t inode;
    std::string host;
  };
  std::vector<Open> open_;
};

}  // namespace cairn::master
