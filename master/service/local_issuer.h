// Gives certificates to the processes of this machine, over a Unix socket on which the kernel names the
// caller (proto/cairn/identity.proto). A certificate only says who that is; rights are checked when it is
// used.
//
// Thread-safety: runs on the loop's thread. Destroy it after the loop has stopped.
#pragma once

#include <sys/types.h>

#include <map>

#include "common/ids.h"
#include "common/net/event_loop.h"
#include "common/net/socket.h"
#include "master/service/authority.h"
#include "proto/cairn/identity.pb.h"

namespace cairn::master {

class LocalIssuer {
 public:
  LocalIssuer(net::EventLoop* loop, const Authority& authority) : loop_(loop), authority_(authority) {}

  // From any thread.
  Status Start();
  const Uuid& socket_name() const { return socket_name_; }

 private:
  struct Waiting {
    net::Socket socket;
    security::Principal user;
    net::EventLoop::WatchId watch = 0;
    net::EventLoop::TimerId timer = 0;
  };

  void WatchListener();
  void Accept();
  void Answer(int fd);
  Status Issue(const Waiting& caller, proto::JoinReply* reply) const;
  void Drop(int fd);

  net::EventLoop* const loop_;
  const Authority& authority_;
  const Uuid socket_name_ = Uuid::Random();
  net::Socket listener_;
  net::EventLoop::WatchId listener_watch_ = 0;
  std::map<int, Waiting> waiting_;  // by descriptor
};

}  // namespace cairn::master
