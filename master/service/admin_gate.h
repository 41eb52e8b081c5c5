// Authorises every gRPC call (docs/design/security.md). Rights are read from the store for each call, so a
// revocation also hits connections that are open.
//
// Thread-safety: any thread.
#pragma once

#include <string>
#include <utility>

#include "common/security/principal.h"
#include "common/status.h"
#include "master/access/rights.h"
#include "proto/cairn/admin.pb.h"

namespace grpc {
class ServerContextBase;
class Status;
}  // namespace grpc

namespace cairn::net {
class GrpcBridge;
}

namespace cairn::master {

struct MasterContext;

class AdminGate {
 public:
  // A call that shows `console_secret` comes from this process's console.
  AdminGate(const MasterContext& context, const net::GrpcBridge& bridge, std::string console_secret)
      : context_(context), bridge_(bridge), console_secret_(std::move(console_secret)) {}

  // Call this before carrying out a request. It rewrites the request, which gRPC owns: the field `operator`
  // gets the authenticated name, and `without_names` or `tenant` is set unless an administrator calls.
  grpc::Status Admit(const grpc::ServerContextBase& call, const google::protobuf::Message& request) const;
  // While security is enforced, admits only other masters.
  grpc::Status AdmitMaster(const grpc::ServerContextBase& call) const;

  // Who calls, or on whose behalf. kAccessDenied: that cannot be accepted whatever the request is.
  Result<proto::AdminCaller> Identify(const grpc::ServerContextBase& call) const;
  // Without regard to the administrator's token. kAccessDenied: the identity is revoked or unknown.
  Result<Rights> RightsOf(const proto::AdminCaller& caller) const;
  security::Mode mode() const;

 private:
  const MasterContext& context_;
  const net::GrpcBridge& bridge_;
  const std::string console_secret_;
};

}  // namespace cairn::master
