// Answers joins, renewals and machines' requests, which arrive over TLS with the protocol "cairn-join"
// (proto/cairn/identity.proto). Only the leader does, because a standby may not know of a revocation yet.
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <functional>
#include <string>

#include "common/net/tls_context.h"
#include "common/worker_pool.h"
#include "master/service/leadership.h"
#include "proto/cairn/identity.pb.h"

namespace cairn::master {

class JoinService {
 public:
  struct Call {
    std::string request;  // a serialized JoinRequest
    net::TlsPeer peer;
    std::string host;
  };

  JoinService(MasterContext& context, Leadership& leadership);

  // Never blocks. `done` runs once, on any thread.
  void Answer(Call call, const std::function<void(const proto::JoinReply&)>& done);
  // Waits for the calls in progress, and refuses later ones.
  void Stop() {
    workers_.Stop();
    machine_workers_.Stop();
  }

 private:
  Status Serve(const Call& call, proto::JoinReply* reply);
  Status Join(const proto::JoinRequest& request, const std::string& host, proto::JoinReply* reply);
  Status ServeMachine(const std::string& bytes, proto::JoinReply* reply);
  Status Renew(const net::TlsPeer& peer, proto::JoinReply* reply);

  MasterContext& context_;
  Leadership& leadership_;
  std::atomic<int64_t> next_warning_ns_{0};
  WorkerPool workers_;
  WorkerPool machine_workers_;  // they may wait for the name service or etcd, which renewals must not
};

}  // namespace cairn::master
