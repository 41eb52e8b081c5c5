#include "master/service/admin_gate.h"

#include <grpcpp/server_context.h>

#include <algorithm>

#include "common/admin_token.h"
#include "common/escape.h"
#include "common/net/grpc_bridge.h"
#include "common/peer_errors.h"
#include "master/service/admin_needs.h"
#include "master/service/master_context.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxOperatorTextBytes = 64;

std::string MetadataOf(const grpc::ServerContextBase& call, const char* key) {
  const auto found = call.client_metadata().find(key);
  return found == call.client_metadata().end() ? "" : std::string(found->second.data(), found->second.size());
}

grpc::Status DeniedCall(const std::string& why) { return {grpc::StatusCode::PERMISSION_DENIED, why}; }

std::string LevelWord(proto::AdminLevel level) {
  if (level == proto::ADMIN_VIEW) return "view";
  return level == proto::ADMIN_OPERATE ? "operate" : "own";
}

grpc::Status LevelTooLow(const Rights& rights, proto::AdminLevel needed) {
  const std::string has =
      rights.admin == proto::ADMIN_NONE ? "is no administrator" : "has the level " + LevelWord(rights.admin);
  return DeniedCall(security::DescribeIdentity(rights.name) + " " + has + ", and this needs the level " +
                    LevelWord(needed) + ": get it from an owner (`cairn token create --role admin`), " +
                    kAdminTokenHint);
}

// "alice (root)": what the client says of itself only follows the name.
void StampOperator(const std::string& name, google::protobuf::Message& request) {
  const auto* field = request.GetDescriptor()->FindFieldByName("operator");
  if (field == nullptr) return;
  const auto* fields = request.GetReflection();
  const std::string claimed = fields->GetString(request, field).substr(0, kMaxOperatorTextBytes);
  fields->SetString(&request, field, EscapeInvalidUtf8(claimed.empty() ? name : name + " (" + claimed + ")"));
}

}  // namespace

security::Mode AdminGate::mode() const { return context_.authority->mode(); }

Result<Rights> AdminGate::RightsOf(const proto::AdminCaller& caller) const {
  if (caller.role() == proto::ROLE_NONE) return Rights{};
  security::Principal principal{.role = static_cast<security::Role>(caller.role()),
                                .id = caller.id(),
                                .groups = {caller.groups().begin(), caller.groups().end()}};
  if (const auto own = context_.authority->context()) principal.cluster = own->principal().cluster;
  return context_.authority->RightsOf(principal);
}

Result<proto::AdminCaller> AdminGate::Identify(const grpc::ServerContextBase& call) const {
  proto::AdminCaller caller;
  const auto link = bridge_.CallerOf(call.peer());
  if (link) {
    const security::Principal& principal = link->peer.principal;
    caller.set_role(static_cast<proto::Role>(principal.role));
    caller.set_id(principal.id);
    caller.mutable_groups()->Assign(principal.groups.begin(), principal.groups.end());
    caller.set_encrypted(true);
  }
  const bool believed =
      caller.role() == proto::ROLE_MASTER || SameSecret(MetadataOf(call, kConsoleMetadata), console_secret_);
  if (believed && call.client_metadata().contains(kCallerMetadata) &&
      !caller.ParseFromString(MetadataOf(call, kCallerMetadata)))
    return Status(StatusCode::kAccessDenied, "the forwarded identity cannot be read");

  if (caller.role() != proto::ROLE_NONE || caller.console() || mode() != security::Mode::kEnforced)
    return caller;
  if (caller.encrypted() && context_.tokens.IsShown(call)) return caller;
  if (link && !link->peer.refusal.ok()) return link->peer.refusal;
  return Status(StatusCode::kAccessDenied,
                "this cluster enforces security, so calls need TLS and an identity: get a token from "
                "`cairn token create`, and run `cairn join TOKEN` with a current release");
}

grpc::Status AdminGate::Admit(const grpc::ServerContextBase& call,
                              const google::protobuf::Message& request) const {
  const auto caller = Identify(call);
  if (!caller.ok()) return DeniedCall(caller.status().message());
  const AdminNeed need = AdminNeedOf(request);
  auto rights = RightsOf(*caller);
  if (rights.code() == StatusCode::kUnavailable) {
    // A master that awaits its seed knows no identity yet, but should say what it waits for.
    if (need.level != proto::ADMIN_NONE)
      return {grpc::StatusCode::FAILED_PRECONDITION, rights.status().message()};
    rights = Rights{};
  }
  if (!rights.ok()) return DeniedCall(rights.status().message());

  const security::Mode now = mode();
  const bool anonymous = caller->role() == proto::ROLE_NONE;
  const bool with_token = context_.tokens.IsShown(call);
  proto::AdminLevel level = with_token ? proto::ADMIN_OWN : rights->admin;
  if (now != security::Mode::kEnforced) {
    if (!need.changes) level = std::max(level, proto::ADMIN_VIEW);
    if (context_.tokens.Accepts("")) level = proto::ADMIN_OWN;
  }
  const bool tried_token = call.client_metadata().contains(kAdminTokenMetadata);
  if (need.changes && tried_token && !with_token && !anonymous) return AdminTokens::Refusal(call);
  if (level < need.level)
    return anonymous || tried_token ? AdminTokens::Refusal(call) : LevelTooLow(*rights, need.level);
  if (need.changes && call.client_metadata().contains(kQueryOnlyMetadata))
    return {grpc::StatusCode::ABORTED, "this call is a change, and only a query was asked for"};

  auto& admitted = const_cast<google::protobuf::Message&>(request);
  if (!anonymous) {
    StampOperator(with_token ? rights->name + " with the admin token" : rights->name, admitted);
  } else if (now != security::Mode::kOpen) {
    StampOperator("the admin token", admitted);
  }
  if (auto* status = dynamic_cast<proto::StatusRequest*>(&admitted);
      status != nullptr && level == proto::ADMIN_NONE)
    status->set_without_names(true);
  if (auto* activity = dynamic_cast<proto::ActivityRequest*>(&admitted);
      activity != nullptr && level == proto::ADMIN_NONE) {
    if (anonymous) return AdminTokens::Refusal(call);  // the console then asks for a login
    activity->mutable_tenant()->set_role(caller->role());
    activity->mutable_tenant()->set_id(caller->id());
  }
  return grpc::Status::OK;
}

grpc::Status AdminGate::AdmitMaster(const grpc::ServerContextBase& call) const {
  const auto caller = Identify(call);
  if (!caller.ok()) return DeniedCall(caller.status().message());
  if (caller->role() == proto::ROLE_MASTER || mode() != security::Mode::kEnforced) return grpc::Status::OK;
  return DeniedCall("this call needs the identity of a master");
}

}  // namespace cairn::master
