// Checks that each registered chunkserver answers at the address that clients are given.
//
// Heartbeats travel on a connection that the chunkserver opened, so they prove nothing about that address.
// The prober connects as a client does, and the greeting verifies cluster and server id. Every probe opens a
// new connection, because a stateful firewall lets established ones pass.
//
// Thread-safety: runs on the core's loop. Destroy it after that loop has stopped and before the registry.
#pragma once

#include <cstdint>
#include <map>

#include "common/net/data_client.h"
#include "master/servers/server_registry.h"
#include "master/service/socket_thread.h"

namespace cairn::master {

class AddressProber {
 public:
  // Sets ServerInfo::reached and ServerInfo::unreachable from now on.
  AddressProber(net::EventLoop* loop, SocketThread* sockets, ServerRegistry* servers, Uuid cluster,
                int64_t period_ms, std::shared_ptr<net::LinkSecurity> security);

 private:
  struct Target {
    int64_t registered_ns = 0;  // identifies the registration that the rest is about
    int64_t next_ns = 0;
    int failures = 0;  // in a row
    bool probing = false;
  };

  void Tick();
  void OnResult(ServerId id, const Status& status);

  net::EventLoop* const loop_;
  SocketThread* const sockets_;
  ServerRegistry* const servers_;
  const int64_t period_ns_;
  std::map<ServerId, Target> targets_;
  net::DataClient client_;  // last: its destructor runs callbacks
};

}  // namespace cairn::master
