#include "master/service/join_service.h"

#include <memory>
#include <optional>
#include <utility>

#include "common/log.h"
#include "master/leader/components.h"
#include "master/service/machine_calls.h"
#include "master/service/serving_term.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxWaitingJoins = 256;
constexpr size_t kMaxJoinKeyBytes = 2048;

// None for other requests. Previews look up names, so they have a lane of their own.
std::optional<int> MachineLaneOf(const std::string& bytes) {
  proto::JoinRequest request;
  if (!request.ParseFromString(bytes) || !request.has_machine()) return std::nullopt;
  proto::MachineRequest machine;
  return machine.ParseFromString(request.machine()) && machine.action() == proto::MachineRequest::PREVIEW ? 1
                                                                                                          : 0;
}

}  // namespace

JoinService::JoinService(MasterContext& context, Leadership& leadership)
    : context_(context),
      leadership_(leadership),
      workers_("join", 1, kMaxWaitingJoins),
      machine_workers_("machines", 2, kMaxWaitingJoins, /*threads_of_lane=*/1) {}

void JoinService::Answer(Call call, const std::function<void(const proto::JoinReply&)>& done) {
  const int lane = call.peer.certified.anonymous() ? 0 : 1;  // strangers cannot fill the queue of renewals
  const std::optional<int> machine_lane = MachineLaneOf(call.request);
  const auto work = [this, call = std::move(call), done] {
    proto::JoinReply reply;
    const Status served = Serve(call, &reply);
    if (served.code() == StatusCode::kAccessDenied && context_.clock.NowNanos() >= next_warning_ns_) {
      next_warning_ns_ = context_.clock.NowNanos() + kNanosPerSecond;
      CAIRN_LOG(Warning, "{} gets no certificate: {}", call.host, served.message());
    }
    *reply.mutable_status() = ToProto(served);
    done(reply);
  };
  if (machine_lane ? machine_workers_.TrySubmit(work, *machine_lane) : workers_.TrySubmit(work, lane)) return;
  proto::JoinReply busy;
  *busy.mutable_status() = ToProto(Status(StatusCode::kUnavailable, "the master is busy; try again"));
  done(busy);
}

Status JoinService::Serve(const Call& call, proto::JoinReply* reply) {
  proto::JoinRequest request;
  if (!request.ParseFromString(call.request)) return {StatusCode::kMalformed, "the request does not decode"};
  if (!request.has_secret() && !request.has_renew() && !request.has_machine())
    return {StatusCode::kAccessDenied, "over the network, a certificate needs a token: see `cairn join`"};
  const proto::MasterProbe probe = leadership_.Probe();
  if (!probe.leads()) {
    reply->set_leader_address(probe.leader_address());
    return {StatusCode::kUnavailable, "this master does not lead"};
  }
  if (request.has_machine()) return ServeMachine(request.machine(), reply);
  CAIRN_RETURN_IF_ERROR(request.has_secret() ? Join(request, call.host, reply) : Renew(call.peer, reply));
  reply->set_authority(context_.authority->ca_certificate());
  *reply->mutable_masters() = probe.directory().addresses();
  return Status::Ok();
}

Status JoinService::Join(const proto::JoinRequest& request, const std::string& host,
                         proto::JoinReply* reply) {
  const Authority& authority = *context_.authority;
  if (request.public_key().size() > kMaxJoinKeyBytes)
    return {StatusCode::kInvalidArgument, "the public key is too long"};
  // A key that cannot be certified must not use up the token.
  CAIRN_RETURN_IF_ERROR(authority.Issue({}, request.public_key()).status());
  const auto joined = std::make_shared<Result<proto::IdentityRecord>>(
      Status(StatusCode::kUnavailable, "this master does not lead"));
  if (const auto term = context_.term.Borrow()) {
    const JoinTokens::Applicant applicant{request.secret(), request.public_key(), request.host_name(), host};
    CAIRN_RETURN_IF_ERROR(term->Commit([joined, applicant](Components& parts) {
      *joined = parts.join_tokens.Redeem(applicant);
      if (joined->ok()) parts.machine_enrolment.NoteJoined(**joined);
    }));
  }
  CAIRN_ASSIGN_OR_RETURN(const proto::IdentityRecord record, std::move(*joined));
  reply->set_name(record.name());
  const auto role = static_cast<security::Role>(record.grant().role());
  if (role == security::Role::kMaster) {
    CAIRN_ASSIGN_OR_RETURN(const std::string key, authority.cluster_key());
    reply->set_cluster_key(key + "\n");
  } else {
    CAIRN_ASSIGN_OR_RETURN(*reply->mutable_certificate(),
                           authority.Issue({.role = role, .id = record.id()}, record.public_key()));
  }
  return Status::Ok();
}

Status JoinService::ServeMachine(const std::string& bytes, proto::JoinReply* reply) {
  proto::MachineRequest request;
  if (!request.ParseFromString(bytes)) return {StatusCode::kMalformed, "the request does not decode"};
  CAIRN_ASSIGN_OR_RETURN(const proto::MachineView view, ServeMachineCall(context_, leadership_, request));
  reply->set_machine(view.SerializeAsString());
  return Status::Ok();
}

Status JoinService::Renew(const net::TlsPeer& peer, proto::JoinReply* reply) {
  const security::Principal& principal = peer.certified;
  if (principal.anonymous()) return peer.refusal.ok() ? IdentityRequired() : peer.refusal;
  // Otherwise a former user of a master's machine would keep that access, and those groups, for ever.
  if (principal.local() || principal.role == security::Role::kMaster)
    return {StatusCode::kAccessDenied, "this certificate is renewed only on a master's machine"};
  CAIRN_ASSIGN_OR_RETURN(const Rights rights, context_.authority->RightsOf(principal));
  CAIRN_ASSIGN_OR_RETURN(*reply->mutable_certificate(),
                         context_.authority->Issue(principal, peer.public_key));
  reply->set_name(rights.name);
  return Status::Ok();
}

}  // namespace cairn::master
