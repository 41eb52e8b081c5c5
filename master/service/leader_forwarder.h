// Passes a call that reached a standby on to the leader. A call is forwarded at most once, so two masters
// that take each other for the leader cannot bounce it.
//
// Thread-safety: any thread.
#pragma once

#include <grpcpp/server_context.h>

#include <string>

#include "master/service/leadership.h"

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

  LeaderForwarder(const Leadership& leadership, const AdminTokens& tokens)
      : leadership_(leadership), tokens_(tokens) {}

  // Blocks until the leader answers, the caller gives up or another master leads.
  grpc::Status Forward(const Call& call) const;

 private:
  const Leadership& leadership_;
  const AdminTokens& tokens_;
};

}  // namespace cairn::master
