// Passes a call that reached a standby on to the leader. A call is forwarded at most once, so two masters
// that take each other for the leader cannot bounce it. The standby vouches for who called, and the leader
// decides what that caller may do.
//
// Thread-safety: any thread.
#pragma once

#include <grpcpp/server_context.h>

#include <memory>
#include <string>

#include "common/mutex.h"
#include "master/service/admin_gate.h"
#include "master/service/leadership.h"
#include "master/service/peer_channel.h"

namespace cairn::master {

class LeaderForwarder {
 public:
  struct Call {
    const grpc::ServerContextBase* context;
    std::string method;  // "/package.Service/Method"
    const google::protobuf::MessageLite* request;
    google::protobuf::MessageLite* response;
    bool changes_leader = false;  // so a change of leader does not abort it
  };

  LeaderForwarder(const MasterContext& context, const Leadership& leadership, const AdminGate& gate)
      : context_(context), leadership_(leadership), gate_(gate) {}

  // Blocks until the leader answers, the caller gives up or another master leads.
  grpc::Status Forward(const Call& call) const;

 private:
  struct Connection {
    std::string leader;
    std::shared_ptr<const net::TlsContext> identity;
    std::shared_ptr<grpc::Channel> channel;
  };

  Connection ExchangeKept(Connection next) const;

  const MasterContext& context_;
  const Leadership& leadership_;
  const AdminGate& gate_;
  mutable Mutex mu_;
  mutable Connection kept_ CAIRN_GUARDED_BY(mu_);  // of the last status call
};

}  // namespace cairn::master
