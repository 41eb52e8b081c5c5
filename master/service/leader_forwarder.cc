#include "master/service/leader_forwarder.h"

#include <grpcpp/generic/generic_stub.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "common/admin_token.h"
#include "common/peer_errors.h"
#include "master/service/generated_services.h"
#include "master/service/peer_channel.h"

namespace cairn::master {
namespace {

constexpr char kForwardedMetadata[] = "cairn-forwarded";
constexpr std::chrono::milliseconds kForwardPoll(50);
// A standby also knows of no leader while etcd elects its own, which the leader survives.
constexpr std::chrono::seconds kLongestWithoutLeader(3);
constexpr std::chrono::seconds kLongestHandover(15);
constexpr std::chrono::milliseconds kLongestOnKeptConnection(250);

// Tells the caller that nothing was done (masters.proto).
grpc::Status NoLeader(const std::string& reason) {
  return {grpc::StatusCode::UNAVAILABLE, kNoLeaderPrefix + reason};
}

grpc::Status CallUnless(const std::function<bool()>& abort, const std::shared_ptr<grpc::Channel>& channel,
                        const LeaderForwarder::Call& call, const proto::AdminCaller& caller,
                        const std::string& token) {
  using google::protobuf::MessageLite;
  grpc::CompletionQueue queue;
  grpc::ClientContext context;
  context.AddMetadata(kForwardedMetadata, "1");
  context.AddMetadata(kCallerMetadata, caller.SerializeAsString());
  if (call.context->client_metadata().contains(kQueryOnlyMetadata))
    context.AddMetadata(kQueryOnlyMetadata, "1");
  if (!token.empty()) context.AddMetadata(kAdminTokenMetadata, token);
  auto deadline = call.context->deadline();
  if (call.changes_leader) deadline = std::min(deadline, std::chrono::system_clock::now() + kLongestHandover);
  context.set_deadline(deadline);

  grpc::TemplatedGenericStub<MessageLite, MessageLite> stub(channel);
  grpc::Status status;
  const auto reply = stub.PrepareUnaryCall(&context, call.method, *call.request, &queue);
  reply->StartCall();
  reply->Finish(call.response, &status, &status);
  void* tag = nullptr;
  bool ok = false;
  while (queue.AsyncNext(&tag, &ok, std::chrono::system_clock::now() + kForwardPoll) ==
         grpc::CompletionQueue::TIMEOUT) {
    if (abort()) context.TryCancel();
  }
  return status;
}

}  // namespace

LeaderForwarder::Connection LeaderForwarder::ExchangeKept(Connection next) const {
  const MutexLock lock(mu_);
  return std::exchange(kept_, std::move(next));
}

grpc::Status LeaderForwarder::Forward(const Call& call) const {
  const auto caller = gate_.Identify(*call.context);
  if (!caller.ok()) return {grpc::StatusCode::PERMISSION_DENIED, caller.status().message()};
  const proto::MasterProbe own = leadership_.Probe();
  const std::string& leader = own.leader_address();
  if (leader.empty() || call.context->client_metadata().contains(kForwardedMetadata))
    return NoLeader(own.leads() ? "an election has just ended; try again" : own.reason());

  // The console asks for the status every two seconds, and a handshake costs far more than the answer. Other
  // calls cannot be repeated, and only a new connection that fails proves that nothing was done.
  const bool repeatable = call.method == "/cairn.proto.AdminService/Status";
  const std::string token = context_.tokens.ToForward(*call.context);
  const auto identity = context_.authority->context();
  if (Connection kept = repeatable ? ExchangeKept({}) : Connection();
      kept.leader == leader && kept.identity == identity) {
    const auto late = [end = std::chrono::steady_clock::now() + kLongestOnKeptConnection] {
      return std::chrono::steady_clock::now() > end;
    };
    if (CallUnless(late, kept.channel, call, *caller, token).ok()) {
      ExchangeKept(std::move(kept));
      return grpc::Status::OK;
    }
  }

  auto confirmed = std::chrono::steady_clock::now();
  const auto replaced = [&] {
    const std::string present = leadership_.Probe().leader_address();
    if (present.empty()) return std::chrono::steady_clock::now() - confirmed > kLongestWithoutLeader;
    confirmed = std::chrono::steady_clock::now();
    return present != leader;
  };
  const auto channel =
      ConnectToMaster(leader, context_.authority, [&] { return call.context->IsCancelled() || replaced(); });
  if (!channel.ok())
    return NoLeader("standby " + own.name() + " cannot reach the last leader: " + channel.status().message());
  grpc::Status status =
      CallUnless([&] { return call.context->IsCancelled() || (!call.changes_leader && replaced()); },
                 *channel, call, *caller, token);
  if (repeatable && status.ok()) ExchangeKept({leader, identity, *channel});
  if (status.error_code() != grpc::StatusCode::CANCELLED) return status;
  return {grpc::StatusCode::UNAVAILABLE,
          "the leader at " + leader + " was lost during this call; a change may or may not have been made"};
}

}  // namespace cairn::master
