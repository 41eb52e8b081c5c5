// The AdminService of the process: hands each call to the leader, or, once admitted, to the service of this
// master's term.
#include "common/worker_pool.h"
#include "master/runtime/conversions.h"
#include "master/service/admin_gate.h"
#include "master/service/generated_services.h"
#include "master/service/leader_forwarder.h"
#include "master/service/login_codes.h"
#include "master/service/services.h"
#include "master/service/serving_term.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxForwardedCalls = 64;

class AdminRouter final : public proto::AdminService::CallbackService {
 public:
  AdminRouter(MasterContext& context, const Leadership& leadership, const AdminGate& gate)
      : context_(context), gate_(gate), forwarder_(context, leadership, gate), codes_(context.clock) {}

#define CAIRN_ROUTE(Method)                                                                                  \
  grpc::ServerUnaryReactor* Method(grpc::CallbackServerContext* call, const proto::Method##Request* request, \
                                   proto::Method##Response* response) override {                             \
    const auto term = context_.term.Borrow();                                                                \
    if (term == nullptr || !term->leads()) return Forward(call, #Method, request, response);                 \
    if (const auto verdict = gate_.Admit(*call, *request); !verdict.ok()) return End(call, verdict);         \
    return static_cast<proto::AdminService::CallbackService&>(term->admin())                                 \
        .Method(call, request, response);                                                                    \
  }

  CAIRN_ROUTE(Status)
  CAIRN_ROUTE(ExplainChunk)
  CAIRN_ROUTE(Fsck)
  CAIRN_ROUTE(FsckReplicas)
  CAIRN_ROUTE(FsckPolicy)
  CAIRN_ROUTE(PreviewPolicy)
  CAIRN_ROUTE(EvictSession)
  CAIRN_ROUTE(AcceptLoss)
  CAIRN_ROUTE(Losses)
  CAIRN_ROUTE(Quarantine)
  CAIRN_ROUTE(RestoreChanges)
  CAIRN_ROUTE(Rollbacks)
  CAIRN_ROUTE(FeatureLevel)
  CAIRN_ROUTE(Backup)
  CAIRN_ROUTE(Sessions)
  CAIRN_ROUTE(Locks)
  CAIRN_ROUTE(BreakLocks)
  CAIRN_ROUTE(ChangeServer)
  CAIRN_ROUTE(SetServer)
  CAIRN_ROUTE(ChangeDisk)
  CAIRN_ROUTE(LogLevel)
  CAIRN_ROUTE(ServerChunks)
  CAIRN_ROUTE(WhatIf)
  CAIRN_ROUTE(Events)
  CAIRN_ROUTE(Rebalance)
  CAIRN_ROUTE(Browse)
  CAIRN_ROUTE(Security)
  CAIRN_ROUTE(Volumes)
  CAIRN_ROUTE(Snapshots)
  CAIRN_ROUTE(Quotas)
  CAIRN_ROUTE(Trash)
  CAIRN_ROUTE(Activity)
  CAIRN_ROUTE(Settings)
  CAIRN_ROUTE(Inspect)
#undef CAIRN_ROUTE

  grpc::ServerUnaryReactor* ConsoleLogin(grpc::CallbackServerContext* call,
                                         const proto::ConsoleLoginRequest* request,
                                         proto::ConsoleLoginResponse* response) override {
    const auto term = context_.term.Borrow();
    if (term == nullptr || !term->leads()) return Forward(call, "ConsoleLogin", request, response);
    const grpc::Status verdict = gate_.Admit(*call, *request);
    if (verdict.ok()) *response->mutable_status() = ToProto(AnswerLogin(*call, request->code(), response));
    return End(call, verdict);
  }

 private:
  static grpc::ServerUnaryReactor* End(grpc::CallbackServerContext* call, const grpc::Status& status) {
    grpc::ServerUnaryReactor* reactor = call->DefaultReactor();
    reactor->Finish(status);
    return reactor;
  }

  cairn::Status AnswerLogin(const grpc::CallbackServerContext& call, const std::string& code,
                            proto::ConsoleLoginResponse* response) {
    if (!code.empty()) return codes_.Redeem(code, response);
    CAIRN_ASSIGN_OR_RETURN(const proto::AdminCaller caller, gate_.Identify(call));
    return codes_.Issue(caller, context_.tokens.IsShown(call), response);
  }

  grpc::ServerUnaryReactor* Forward(grpc::CallbackServerContext* context, const std::string& method,
                                    const google::protobuf::MessageLite* request,
                                    google::protobuf::MessageLite* response) {
    grpc::ServerUnaryReactor* reactor = context->DefaultReactor();
    const LeaderForwarder::Call call{context, "/cairn.proto.AdminService/" + method, request, response};
    if (forwarding_.queued() >= kMaxForwardedCalls) {
      reactor->Finish(
          {grpc::StatusCode::RESOURCE_EXHAUSTED, "too many calls wait for the leader; try again"});
    } else {
      // If the system refuses a thread, the task stays queued and the next call asks again.
      (void)forwarding_.Submit([this, call, reactor] { reactor->Finish(forwarder_.Forward(call)); });
    }
    return reactor;
  }

  MasterContext& context_;
  const AdminGate& gate_;
  const LeaderForwarder forwarder_;
  LoginCodes codes_;
  WorkerPool forwarding_{"forward", WorkerPool::OnDemand{kMaxForwardedCalls}};
};

}  // namespace

std::unique_ptr<grpc::Service> MakeAdminRouter(MasterContext& context, const Leadership& leadership,
                                               const AdminGate& gate) {
  return std::make_unique<AdminRouter>(context, leadership, gate);
}

}  // namespace cairn::master
