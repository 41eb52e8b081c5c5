// The AdminService of the process: hands each call to the service of this master's term, or to the leader.
#include "common/worker_pool.h"
#include "master/service/generated_services.h"
#include "master/service/leader_forwarder.h"
#include "master/service/services.h"
#include "master/service/serving_term.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxForwardedCalls = 64;

class AdminRouter final : public proto::AdminService::CallbackService {
 public:
  AdminRouter(MasterContext& context, const Leadership& leadership)
      : context_(context), forwarder_(leadership, context.tokens) {}

#define CAIRN_ROUTE(Method)                                                                                  \
  grpc::ServerUnaryReactor* Method(grpc::CallbackServerContext* call, const proto::Method##Request* request, \
                                   proto::Method##Response* response) override {                             \
    const auto term = context_.term.Borrow();                                                                \
    if (term == nullptr || !term->leads()) return Forward(call, #Method, request, response);                 \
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
#undef CAIRN_ROUTE

 private:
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
  const LeaderForwarder forwarder_;
  WorkerPool forwarding_{"forward", WorkerPool::OnDemand{kMaxForwardedCalls}};
};

}  // namespace

std::unique_ptr<grpc::Service> MakeAdminRouter(MasterContext& context, const Leadership& leadership) {
  return std::make_unique<AdminRouter>(context, leadership);
}

}  // namespace cairn::master
