#include "cli/admin/admin_client.h"

#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <future>
#include <map>
#include <thread>
#include <utility>

#include "cli/admin/master_router.h"
#include "cli/core/config.h"
#include "cli/core/context.h"
#include "cli/core/keyring.h"
#include "common/admin_token.h"
#include "common/discovery/master_probe.h"
#include "common/escape.h"
#include "common/identity/keyring.h"
#include "common/net/address.h"
#include "common/net/grpc_channel.h"
#include "common/net/grpc_target.h"
#include "common/peer_errors.h"
#include "common/proto_text.h"
#include "proto/cairn/admin.grpc.pb.h"
#include "proto/cairn/masters.grpc.pb.h"
#include "common/net/name_cache.h"

namespace cairn::cli {
namespace {

constexpr int64_t kCallTimeoutMs = 30'000;
constexpr int kPatienceSeconds = 60;
constexpr int64_t kLeaderWaitMs = 15'000;
constexpr int64_t kReportLeaderWaitMs = 5'000;  // one failover, within the usual timeout of a monitoring check
constexpr int64_t kPollLeaderWaitMs = 1'000;
constexpr int64_t kReportTimeoutMs = 5'000;
constexpr int64_t kLongCallTimeoutMs = 3'600'000;  // backup of a large master, and what looks at every chunk of a server

// The library tells its whole way there, with the reason at the end.
std::string LastReason(const std::string& text) {
  const size_t at = text.rfind(": ");
  return at == std::string::npos ? text : text.substr(at + 2);
}

Status FromGrpc(const grpc::Status& status, const std::string& master) {
  const std::string who = "master " + master;
  const auto quoted = [&](StatusCode code) { return Status(code, who + ": " + status.error_message(), RecognizePeerText(code, status.error_message())); };
  switch (status.error_code()) {
    case grpc::StatusCode::OK:
      return Status::Ok();
    case grpc::StatusCode::CANCELLED:
      return {StatusCode::kUnavailable, who + " stopped or was replaced during the call"};
    case grpc::StatusCode::UNAVAILABLE:
      if (Status said = quoted(StatusCode::kUnavailable); said.cause() == Cause::kNoLeader) return said;
      return {StatusCode::kUnavailable,
              who + " cannot be reached (" + LastReason(status.error_message()) +
                  "): start it (systemctl start cairn-master there, or `cairn up` for a local cluster), or name another one with --master; "
                  "if it has been started, `systemctl status cairn-master` says what it waits for"};
    case grpc::StatusCode::DEADLINE_EXCEEDED:
      return {StatusCode::kTimeout, who + " did not answer in time"};
    case grpc::StatusCode::UNIMPLEMENTED:
      return {StatusCode::kNotSupported,
              who + " does not offer this operation: it is of another version, or no master"};
    case grpc::StatusCode::FAILED_PRECONDITION:
      return quoted(StatusCode::kFailedPrecondition);
    case grpc::StatusCode::PERMISSION_DENIED:
    case grpc::StatusCode::UNAUTHENTICATED:
      return quoted(StatusCode::kNotPermitted);
    default:
      return quoted(StatusCode::kIoError);
  }
}

Status FromProto(const proto::StatusProto& status) { return DecodeStatus(status); }

using AdminChannel = std::shared_ptr<grpc::Channel>;

// In the words of a call that failed for the same reason.
Status ConnectionFailure(const Status& status, const std::string& master) {
  if (status.code() == StatusCode::kTimeout) return FromGrpc({grpc::StatusCode::DEADLINE_EXCEEDED, ""}, master);
  if (status.code() != StatusCode::kUnavailable && status.code() != StatusCode::kCancelled) return status;
  if (status.cause() == Cause::kOwnMasterDown) return status;  // that master is not at fault
  return FromGrpc({grpc::StatusCode::UNAVAILABLE, status.message()}, master);
}

Result<AdminChannel> NewAdminChannel(const std::string& master, identity::Keyring& keyring, int64_t timeout_ms, const std::function<bool()>& give_up) {
  CAIRN_ASSIGN_OR_RETURN(const net::HostPort where, net::ParseHostPort(master, kDefaultMasterPort));
  const auto addresses = net::ResolveCached(where, give_up);
  if (!addresses.ok()) return addresses.status().WithContext("master " + master + " cannot be reached");
  grpc::ChannelArguments arguments;
  arguments.SetMaxReceiveMessageSize(64 << 20);
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);  // a proxy of the environment is never meant for a cluster
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);  // or it would inherit the back-off of the channel that it replaces
  const auto tls = keyring.ForMaster(where.ToString(), timeout_ms, give_up);
  if (!tls.ok()) return ConnectionFailure(tls.status(), master);
  // gRPC would wait for a silent address until the call has timed out.
  if (*tls == nullptr && addresses->size() == 1) return grpc::CreateCustomChannel(net::GrpcTarget(*addresses), grpc::InsecureChannelCredentials(), arguments);
  auto channel = net::DialGrpcOverTls(where.ToString(), *tls, arguments, timeout_ms, give_up);
  if (!channel.ok()) return ConnectionFailure(keyring.Explain(channel.status()), master);
  return channel;
}

// A master that serves apart is unknown to the leader. Only a caller with both addresses can see it.
void AddStrayMasters(const std::vector<std::string>& addresses, proto::StatusResponse& status) {
  constexpr int64_t kStrayTimeoutMs = 500;
  if (addresses.size() < 2 || status.cluster_id().empty()) return;
  std::map<std::string, std::future<Result<proto::MasterProbe>>> probes;
  for (const std::string& address : addresses) {
    const auto is_member = [&](const proto::MasterStatus& master) { return master.address() == address && master.role() != "down"; };
    if (std::ranges::any_of(status.master_group().masters(), is_member)) continue;
    probes[address] = std::async([address] { return discovery::ProbeMaster(address, kStrayTimeoutMs, Interrupted); });
  }
  for (auto& [address, pending] : probes) {
    const auto probe = pending.get();
    if (!probe.ok() || probe->cluster_id().empty() || probe->cluster_id() == status.cluster_id()) continue;
    status.add_reasons(EscapeLine("the master at " + address + " serves another cluster, " + probe->cluster_id() +
                                  ": correct the list of masters, or see \"From one master to several\" in docs/operations/install-by-hand.md"));
    if (status.health() == "healthy") status.set_health("degraded");
  }
}

// One method with its request and its response.
struct AdminRpc {
  std::function<grpc::Status(const AdminChannel&, grpc::ClientContext*)> invoke;
  int64_t timeout_ms = 0;
};

struct AdminTarget {
  enum Kind : uint8_t { kLeader, kAnyMaster, kAddress };
  Kind kind = kLeader;
  int64_t wait_ms = kLeaderWaitMs;  // kLeader
  std::string address;              // kAddress
};

}  // namespace

struct AdminClient::Impl {
  Impl(const std::vector<std::string>& masters, Result<std::shared_ptr<identity::Keyring>> opened)
      : addresses(masters),
        keyring(std::move(opened)),
        router(masters, [this](const auto&... arguments) { return (*keyring)->Probe(arguments...); }) {}

  const std::vector<std::string> addresses;
  const Result<std::shared_ptr<identity::Keyring>> keyring;
  MasterRouter router;
  std::map<std::string, AdminChannel> channels;  // that answered the last call; other names are resolved again, since they may have moved
  const Context* context = nullptr;  // where the token is looked for; null: it is not
  bool patient = false;

  MasterRouter::Outcome Attempt(const AdminRpc& rpc, const std::string& address, CallCanceller& canceller) {
    const bool reused = channels.contains(address);
    if (!reused) {
      auto channel = NewAdminChannel(address, **keyring, std::min(rpc.timeout_ms, kCallTimeoutMs), [&canceller] { return canceller.cancelled(); });
      if (!channel.ok()) return {channel.status()};
      channels[address] = *std::move(channel);
    }
    const auto ask = [&](const char* key, const std::string& value) {
      grpc::ClientContext call;
      call.set_deadline(std::chrono::system_clock::now() + std::chrono::milliseconds(rpc.timeout_ms));
      if (key != nullptr) call.AddMetadata(key, value);
      canceller.Set([&call] { call.TryCancel(); });
      grpc::Status result = rpc.invoke(channels[address], &call);
      canceller.Set(nullptr);
      return result;
    };
    // The first call changes nothing, so it can always be repeated. The master knows what is a change; a list here would have to follow it.
    grpc::Status answer = ask(kQueryOnlyMetadata, "1");
    const grpc::StatusCode first = answer.error_code();
    if (reused && (first == grpc::StatusCode::UNAVAILABLE || first == grpc::StatusCode::PERMISSION_DENIED)) {
      // A TLS channel does not reconnect, and a plaintext one may predate enforcement.
      channels.erase(address);
      return Attempt(rpc, address, canceller);
    }
    const bool lacks_level = first == grpc::StatusCode::PERMISSION_DENIED && FromGrpc(answer, address).cause() == Cause::kNeedsAdminToken;
    // A token that was named is checked even if the identity would do: it may be meant for another cluster.
    const bool named_token = first == grpc::StatusCode::ABORTED && context != nullptr && !context->admin_token_file.empty();
    const bool shows_token = (first == grpc::StatusCode::UNAUTHENTICATED || lacks_level || named_token) && context != nullptr && MayShowToken(*context);
    const bool changes = shows_token || first == grpc::StatusCode::ABORTED;
    if (shows_token) {
      const auto token = FindAdminToken(*context, addresses);
      if (lacks_level && token.code() == StatusCode::kNotFound && context->admin_token_file.empty())
        return {Status(StatusCode::kNotPermitted, FromGrpc(answer, address).message() + ", with --admin-token-file")};
      if (!token.ok()) return {Status(StatusCode::kNotPermitted, FromGrpc(answer, address).message() + "; " + token.status().message())};
      answer = ask(kAdminTokenMetadata, *token);
    } else if (changes) {
      answer = ask(nullptr, "");
    }
    const Status status = FromGrpc(answer, address);
    if (status.code() != StatusCode::kUnavailable && status.code() != StatusCode::kTimeout) return {status};
    channels.erase(address);
    if (!changes || patient || status.cause() == Cause::kNoLeader) return {status};
    return {Status(status.code(), "master " + address + " did not confirm the change (" + LastReason(answer.error_message()) +
                                      "), so it may or may not have been made: check (`cairn events`, `cairn status`) before you repeat it"),
            false};
  }

  Status Send(const AdminRpc& rpc, const AdminTarget& target) {
    CAIRN_RETURN_IF_ERROR(keyring.status());
    const auto attempt = [&](const std::string& address, CallCanceller& canceller) { return Attempt(rpc, address, canceller); };
    if (target.kind == AdminTarget::kAnyMaster) return router.OnAny(attempt).status;
    if (target.kind == AdminTarget::kAddress) {
      // A frozen master accepts the connection, and would use up the call's long timeout.
      const auto probe = (*keyring)->Probe(target.address, kReportTimeoutMs, Interrupted);
      if (!probe.ok()) return probe.status().WithContext("master " + target.address + " cannot be reached");
      CallCanceller never;
      return attempt(target.address, never).status;
    }
    const int64_t wait_ms = patient ? int64_t{kPatienceSeconds} * 1000 : context == nullptr ? kPollLeaderWaitMs : target.wait_ms;
    for (int left = patient ? kPatienceSeconds : 0;; --left) {
      Status status = router.OnLeader(attempt, wait_ms).status;
      if (status.code() != StatusCode::kUnavailable || router.several() || left <= 0 || Interrupted()) return status;
      std::this_thread::sleep_for(std::chrono::seconds(1));
    }
  }

  template <typename Request, typename Response, typename Stub>
  Result<Response> Call(grpc::Status (Stub::*method)(grpc::ClientContext*, const Request&, Response*), Request request, int64_t timeout_ms,
                        const AdminTarget& target = {}) {
    RewriteStrings(request, EscapeInvalidUtf8);
    Response response;
    const auto invoke = [&](const AdminChannel& channel, grpc::ClientContext* call) {
      Stub stub(channel);
      return (stub.*method)(call, request, &response);
    };
    CAIRN_RETURN_IF_ERROR(Send({invoke, timeout_ms}, target));
    if (context != nullptr && !context->json) RewriteStrings(response, EscapeLine);
    return response;
  }

  template <typename Request, typename Response, typename Stub>
  Result<Response> CallChecked(grpc::Status (Stub::*method)(grpc::ClientContext*, const Request&, Response*), const Request& request,
                               int64_t timeout_ms = kCallTimeoutMs, const AdminTarget& target = {}) {
    auto response = Call(method, request, timeout_ms, target);
    if (!response.ok()) return response;
    CAIRN_RETURN_IF_ERROR(FromProto(response->status()));
    return response;
  }

  Result<proto::MasterGroupStatus> List(const AdminTarget& target) {
    return Call(&proto::MasterService::Stub::List, {}, kReportTimeoutMs, target);
  }
};

AdminClient::AdminClient(const std::vector<std::string>& masters, const std::string& identity)
    : impl_(std::make_unique<Impl>(
          masters, identity::Keyring::Open({.purpose = identity::Purpose::kAdministration, .directory = identity, .masters = masters}))) {}

AdminClient::AdminClient(const Context& context, const std::vector<std::string>& masters)
    : impl_(std::make_unique<Impl>(masters, OpenKeyring(context, masters))) {
  impl_->context = &context;
}

AdminClient::~AdminClient() = default;

void AdminClient::BePatient() { impl_->patient = true; }

Result<proto::StatusResponse> AdminClient::ClusterStatus(int64_t timeout_ms) {
  return impl_->Call<proto::StatusRequest, proto::StatusResponse>(&proto::AdminService::Stub::Status, {},
                                                                  timeout_ms);
}

Status AdminClient::ExchangeLargePackets() {
  proto::StatusRequest request;
  request.mutable_padding()->resize(64 << 10);
  return impl_->Call<proto::StatusRequest, proto::StatusResponse>(&proto::AdminService::Stub::Status, request, 4'000, {.wait_ms = 0}).status();
}

Result<proto::StatusResponse> AdminClient::ClusterHealth() {
  auto status = impl_->Call(&proto::AdminService::Stub::Status, {}, kReportTimeoutMs, {.wait_ms = kReportLeaderWaitMs});
  if (status.ok()) AddStrayMasters(impl_->addresses, *status);
  if (status.code() != StatusCode::kUnavailable || !impl_->router.several()) return status;
  const auto group = impl_->List({.kind = AdminTarget::kAnyMaster});
  if (!group.ok()) return status;
  proto::StatusResponse report;
  report.set_health("unavailable");
  if (!group->leader().empty()) report.add_reasons(EscapeInvalidUtf8(status.status().message()));
  report.mutable_reasons()->MergeFrom(group->reasons());
  *report.mutable_warnings() = group->warnings();
  *report.mutable_master_group() = *group;
  return report;
}

Result<proto::MasterGroupStatus> AdminClient::ListMasters() {
  if (impl_->context != nullptr) {
    auto group = impl_->List({.wait_ms = kReportLeaderWaitMs});
    if (group.ok() || !impl_->router.several()) return group;
  }
  return impl_->List({.kind = AdminTarget::kAnyMaster});
}

Result<proto::HandoverResponse> AdminClient::Handover(const proto::HandoverRequest& request) {
  return impl_->CallChecked(&proto::MasterService::Stub::Handover, request);
}

Result<proto::RemoveMasterResponse> AdminClient::RemoveMaster(const proto::RemoveMasterRequest& request) {
  return impl_->CallChecked(&proto::MasterService::Stub::Remove, request);
}

Result<proto::DigestResponse> AdminClient::Digest(const proto::DigestRequest& request) {
  return impl_->CallChecked(&proto::MasterService::Stub::Digest, request, request.place() ? kCallTimeoutMs : kLongCallTimeoutMs);
}

Result<proto::DigestResponse> AdminClient::DigestAt(const std::string& address, const proto::DigestRequest& request) {
  return impl_->CallChecked(&proto::MasterService::Stub::Digest, request, kLongCallTimeoutMs, {.kind = AdminTarget::kAddress, .address = address});
}

Result<proto::BackupResponse> AdminClient::BackupAt(const std::string& address, const proto::BackupRequest& request) {
  return impl_->CallChecked(&proto::MasterService::Stub::Backup, request, kLongCallTimeoutMs, {.kind = AdminTarget::kAddress, .address = address});
}

Result<proto::InspectResponse> AdminClient::InspectMaster(const std::string& address, const proto::InspectRequest& request) {
  if (address.empty()) return impl_->CallChecked(&proto::MasterService::Stub::Inspect, request);
  return impl_->CallChecked(&proto::MasterService::Stub::Inspect, request, 10'000, {.kind = AdminTarget::kAddress, .address = address});
}

Result<proto::SurveyResponse> AdminClient::SurveyAt(const std::string& address) {
  return impl_->CallChecked(&proto::MasterService::Stub::Survey, proto::SurveyRequest(), 10'000, {.kind = AdminTarget::kAddress, .address = address});
}

Result<proto::InspectResponse> AdminClient::Inspect(const proto::InspectRequest& request) {
  return impl_->CallChecked(&proto::AdminService::Stub::Inspect, request);
}

Result<proto::ActivityResponse> AdminClient::Activity() {
  return impl_->CallChecked(&proto::AdminService::Stub::Activity, proto::ActivityRequest());
}

Result<proto::SettingsResponse> AdminClient::Settings(const proto::SettingsRequest& request) {
  return impl_->CallChecked(&proto::AdminService::Stub::Settings, request);
}

Result<proto::ExplainChunkResponse> AdminClient::ExplainChunk(const proto::ExplainChunkRequest& request) {
  return impl_->CallChecked<proto::ExplainChunkRequest, proto::ExplainChunkResponse>(
      &proto::AdminService::Stub::ExplainChunk, request);
}

Result<proto::FsckResponse> AdminClient::Fsck(const proto::FsckRequest& request) {
  return impl_->CallChecked<proto::FsckRequest, proto::FsckResponse>(&proto::AdminService::Stub::Fsck,
                                                                     request);
}

Result<proto::FsckPolicyResponse> AdminClient::FsckPolicy(const proto::FsckPolicyRequest& request) {
  return impl_->Call<proto::FsckPolicyRequest, proto::FsckPolicyResponse>(
      &proto::AdminService::Stub::FsckPolicy, request, kCallTimeoutMs);
}

Result<proto::PreviewPolicyResponse> AdminClient::PreviewPolicy(const proto::PreviewPolicyRequest& request) {
  return impl_->CallChecked<proto::PreviewPolicyRequest, proto::PreviewPolicyResponse>(
      &proto::AdminService::Stub::PreviewPolicy, request, request.count_chunks() ? kLongCallTimeoutMs : kCallTimeoutMs);
}

Result<proto::EvictSessionResponse> AdminClient::EvictSession(const proto::EvictSessionRequest& request) {
  return impl_->CallChecked<proto::EvictSessionRequest, proto::EvictSessionResponse>(
      &proto::AdminService::Stub::EvictSession, request);
}

Result<proto::FsckReplicasResponse> AdminClient::FsckReplicas(const proto::FsckReplicasRequest& request) {
  return impl_->CallChecked<proto::FsckReplicasRequest, proto::FsckReplicasResponse>(&proto::AdminService::Stub::FsckReplicas, request);
}

Result<proto::AcceptLossResponse> AdminClient::AcceptLoss(const proto::AcceptLossRequest& request) {
  return impl_->CallChecked<proto::AcceptLossRequest, proto::AcceptLossResponse>(
      &proto::AdminService::Stub::AcceptLoss, request);
}

Result<proto::LossesResponse> AdminClient::Losses(const proto::LossesRequest& request) {
  return impl_->CallChecked<proto::LossesRequest, proto::LossesResponse>(
      &proto::AdminService::Stub::Losses, request);
}

Result<proto::QuarantineResponse> AdminClient::Quarantine(const proto::QuarantineRequest& request) {
  return impl_->CallChecked<proto::QuarantineRequest, proto::QuarantineResponse>(
      &proto::AdminService::Stub::Quarantine, request);
}

Result<proto::RollbacksResponse> AdminClient::Rollbacks(const proto::RollbacksRequest& request) {
  return impl_->CallChecked(&proto::AdminService::Stub::Rollbacks, request);
}

Result<proto::RestoreChangesResponse> AdminClient::RestoreChanges(const proto::RestoreChangesRequest& request) {
  return impl_->CallChecked<proto::RestoreChangesRequest, proto::RestoreChangesResponse>(
      &proto::AdminService::Stub::RestoreChanges, request);
}

Result<proto::FeatureLevelResponse> AdminClient::FeatureLevel(const proto::FeatureLevelRequest& request) {
  return impl_->CallChecked<proto::FeatureLevelRequest, proto::FeatureLevelResponse>(
      &proto::AdminService::Stub::FeatureLevel, request);
}

Result<proto::BackupResponse> AdminClient::Backup(const proto::BackupRequest& request) {
  return impl_->CallChecked<proto::BackupRequest, proto::BackupResponse>(&proto::AdminService::Stub::Backup,
                                                                         request, kLongCallTimeoutMs);
}

Result<proto::ChangeServerResponse> AdminClient::ChangeServer(const proto::ChangeServerRequest& request) {
  auto response = impl_->Call<proto::ChangeServerRequest, proto::ChangeServerResponse>(
      &proto::AdminService::Stub::ChangeServer, request, kLongCallTimeoutMs);
  if (!response.ok() || response->refusals_size() > 0) return response;
  CAIRN_RETURN_IF_ERROR(FromProto(response->status()));
  return response;
}

Result<proto::SetServerResponse> AdminClient::SetServer(const proto::SetServerRequest& request) {
  return impl_->CallChecked<proto::SetServerRequest, proto::SetServerResponse>(
      &proto::AdminService::Stub::SetServer, request);
}

Result<proto::ChangeDiskResponse> AdminClient::ChangeDisk(const proto::ChangeDiskRequest& request) {
  auto response = impl_->Call<proto::ChangeDiskRequest, proto::ChangeDiskResponse>(
      &proto::AdminService::Stub::ChangeDisk, request, kCallTimeoutMs);
  if (!response.ok() || response->refusals_size() > 0) return response;
  CAIRN_RETURN_IF_ERROR(FromProto(response->status()));
  return response;
}

Result<proto::LogLevelResponse> AdminClient::LogLevel(const proto::LogLevelRequest& request) {
  return impl_->CallChecked<proto::LogLevelRequest, proto::LogLevelResponse>(&proto::AdminService::Stub::LogLevel,
                                                                             request);
}

Result<proto::ServerChunksResponse> AdminClient::ServerChunks(const proto::ServerChunksRequest& request) {
  return impl_->CallChecked<proto::ServerChunksRequest, proto::ServerChunksResponse>(
      &proto::AdminService::Stub::ServerChunks, request);
}

Result<proto::WhatIfResponse> AdminClient::WhatIf(const proto::WhatIfRequest& request) {
  return impl_->CallChecked<proto::WhatIfRequest, proto::WhatIfResponse>(&proto::AdminService::Stub::WhatIf,
                                                                         request, kLongCallTimeoutMs);
}

Result<proto::EventsResponse> AdminClient::Events(const proto::EventsRequest& request) {
  return impl_->CallChecked<proto::EventsRequest, proto::EventsResponse>(&proto::AdminService::Stub::Events,
                                                                         request);
}

Result<proto::RebalanceResponse> AdminClient::Rebalance(const proto::RebalanceRequest& request) {
  const bool plans = request.action() == proto::REBALANCE_PLAN || request.action() == proto::REBALANCE_APPLY;
  return impl_->CallChecked<proto::RebalanceRequest, proto::RebalanceResponse>(
      &proto::AdminService::Stub::Rebalance, request, plans ? kLongCallTimeoutMs : kCallTimeoutMs);
}

Result<proto::SessionsResponse> AdminClient::Sessions(const proto::SessionsRequest& request) {
  return impl_->Call<proto::SessionsRequest, proto::SessionsResponse>(&proto::AdminService::Stub::Sessions,
                                                                      request, kCallTimeoutMs);
}

Result<proto::LocksResponse> AdminClient::Locks(const proto::LocksRequest& request) {
  return impl_->Call<proto::LocksRequest, proto::LocksResponse>(&proto::AdminService::Stub::Locks, request,
                                                                kCallTimeoutMs);
}

Result<proto::BreakLocksResponse> AdminClient::BreakLocks(const proto::BreakLocksRequest& request) {
  return impl_->CallChecked<proto::BreakLocksRequest, proto::BreakLocksResponse>(
      &proto::AdminService::Stub::BreakLocks, request);
}

Result<proto::SecurityResponse> AdminClient::Security(const proto::SecurityRequest& request) {
  return impl_->CallChecked(&proto::AdminService::Stub::Security, request);
}

Result<proto::VolumesResponse> AdminClient::Volumes(const proto::VolumesRequest& request) {
  return impl_->CallChecked(&proto::AdminService::Stub::Volumes, request);
}

Result<proto::QuotasResponse> AdminClient::Quotas(const proto::QuotasRequest& request) {
  return impl_->CallChecked(&proto::AdminService::Stub::Quotas, request);
}

Result<proto::ConsoleLoginResponse> AdminClient::ConsoleLogin() {
  return impl_->CallChecked(&proto::AdminService::Stub::ConsoleLogin, {});
}

}  // namespace cairn::cli
