#include "master/machines/machine_enrolment.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "common/identity/machine.h"
#include "common/input_text.h"
#include "common/net/address.h"
#include "common/security/principal.h"
#include "master/access/access_records.h"
#include "master/access/grants.h"
#include "master/access/invite_advice.h"
#include "master/access/join_tokens.h"
#include "master/access/seal.h"
#include "master/log/event_log.h"
#include "master/machines/master_machines.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr uint32_t kMachinesFeatureLevel = 11;
constexpr uint32_t kGatewayMachinesFeatureLevel = 12;
// In MachineGrant.replaces: the token with which `cairn machine init` enrols its own machine.
constexpr char kReplacesSingleMaster[] = "*";

std::string MachineRolesText(const proto::MachineRoles& roles) {
  return fmt::format("{}", fmt::join(identity::MachineRoleNames(roles), ","));
}

bool HasMachineRole(const proto::MachineRoles& roles) {
  return roles.master() || roles.chunkserver() || roles.client() || roles.gateway();
}

proto::MachineRoles MachineRolesBeyond(const proto::MachineRoles& wanted, const proto::MachineRoles& held) {
  proto::MachineRoles beyond;
  beyond.set_master(wanted.master() && !held.master());
  beyond.set_chunkserver(wanted.chunkserver() && !held.chunkserver());
  beyond.set_client(wanted.client() && !held.client());
  beyond.set_gateway(wanted.gateway() && !held.gateway());
  return beyond;
}

std::string CanonicalMachineHost(const std::string& host) {
  if (net::SocketAddress address; net::ParseNumeric({host, 1}, &address)) return address.ToString();
  return AsciiLower(host.ends_with('.') ? host.substr(0, host.size() - 1) : host);
}

// What `other` has that `machine` cannot have too; empty if nothing. Clients may share an address.
std::string MachineClash(const proto::MachineRecord& machine, const proto::MachineRecord& other) {
  if (other.id() == machine.id() || !IsMemberMachine(other)) return "";
  if (AsciiLower(other.name()) == AsciiLower(machine.name())) return "name";
  const bool servers = IsServerMachine(machine) && IsServerMachine(other);
  return servers && CanonicalMachineHost(other.host()) == CanonicalMachineHost(machine.host()) ? "address"
                                                                                               : "";
}

Status CheckSameMachine(const proto::MachineRecord& known, const proto::MachineRequest& request) {
  if (!IsMemberMachine(known)) {
    return {
        StatusCode::kFailedPrecondition,
        "machine " + known.name() + " was removed: run `cairn machine leave`, then join with a new token"};
  }
  if (known.name() == request.name() && (known.host() == request.host() || !IsServerMachine(known)))
    return Status::Ok();
  return {
      StatusCode::kFailedPrecondition,
      fmt::format("this machine has joined as {} at {}: for another address, run `cairn machine move`; for "
                  "another name, run `cairn machine leave` first",
                  known.name(), known.host())};
}

// With the changes of `cairn volume grant`.
proto::AccessGrant PresentMachineGrant(const MetaReader& meta, const proto::MachineRecord& machine,
                                       proto::Role role) {
  for (const proto::MachineIdentity& own : machine.identities()) {
    if (own.role() != role) continue;
    if (const auto joined = LoadIdentity(meta, own.id())) return joined->grant();
  }
  return role == proto::ROLE_HOST ? machine.client_grant() : machine.gateway_grant();
}

// The volumes of the machine's mounts and gateway.
Result<proto::AccessGrant> InvitedClientGrant(const MetaReader& meta, proto::AccessInfo access,
                                              const proto::MachineRoles& roles,
                                              const proto::MachineRecord& replaced) {
  const bool given = access.all_volumes() || access.read_only() || !access.volumes().empty();
  const bool tenant = roles.client() || roles.gateway();
  if (given && !tenant)
    return Status(StatusCode::kInvalidArgument,
                  "--volume, --all-volumes and --read-only need --role client or gateway");
  if (!tenant) return proto::AccessGrant();
  if (!given && replaced.roles().client()) return PresentMachineGrant(meta, replaced, proto::ROLE_HOST);
  if (!given && replaced.roles().gateway()) return PresentMachineGrant(meta, replaced, proto::ROLE_GATEWAY);
  access.set_role("host");
  return ResolveGrant(meta, access);
}

Status CheckGatewayRoleEnabled(const MetaReader& meta, const proto::MachineRoles& roles) {
  if (!roles.gateway() || FeatureLevel(meta) >= kGatewayMachinesFeatureLevel) return Status::Ok();
  return {StatusCode::kFailedPrecondition,
          fmt::format("a machine's S3 gateway needs feature level {}: run `cairn feature-level raise`",
                      kGatewayMachinesFeatureLevel)};
}

proto::TokenRecord RoleTokenFor(const proto::MachineRecord& machine, proto::Role role) {
  proto::TokenRecord token;
  token.set_name(fmt::format("{}@{}", security::RoleName(static_cast<security::Role>(role)), machine.name()));
  token.set_created_by(machine.name());
  proto::AccessGrant& grant = *token.mutable_grant();
  if (role == proto::ROLE_HOST) grant = machine.client_grant();
  if (role == proto::ROLE_GATEWAY) grant = machine.gateway_grant();
  grant.set_role(role);
  if (role == proto::ROLE_ADMIN) {
    grant.set_level(proto::ADMIN_OWN);
    grant.set_all_volumes(proto::ACCESS_WRITE);
  }
  return token;
}

// A use leaves a receipt, which is a spent token with this secret, and is forgotten as those are.
std::string TokenReceiptSecret(const proto::MachineRequest& request, const proto::TokenRecord& token) {
  return request.secret() + token.id();
}

// A token's uses count machines, not roles. But each adoption needs a use of its own.
bool HasTokenReceipt(const MetaReader& meta, const proto::MachineRequest& request,
                     const proto::TokenRecord& token) {
  return token.machine().replaces() != kReplacesSingleMaster &&
         std::ranges::count(AllJoinTokens(meta), HashOfSecret(TokenReceiptSecret(request, token)),
                            &proto::TokenRecord::secret_hash) != 0;
}

Result<proto::TokenRecord> TokenOfApplicant(const MachineEnrolment::Deps& deps,
                                            const proto::MachineRequest& request) {
  auto token = deps.tokens.FindForMachine(request.token_secret());
  if (!token.ok() || token->uses_left() > 0 || HasTokenReceipt(deps.meta, request, *token)) return token;
  return MachineTokenRefused(deps.meta, "was used already", token->machine());
}

}  // namespace

Result<proto::TokenRecord> MachineEnrolment::PlanInvitation(const proto::SecurityRequest& request,
                                                            const proto::MasterGroupStatus& group,
                                                            MachineWarnings* warnings) const {
  if (FeatureLevel(deps_.meta) < kMachinesFeatureLevel) {
    return Status(StatusCode::kFailedPrecondition,
                  fmt::format("`cairn machine` needs feature level {}: run `cairn feature-level raise`",
                              kMachinesFeatureLevel));
  }
  proto::MachineRoles roles = request.machine().roles();
  proto::MachineRecord replaced;
  if (!request.machine().replaces().empty()) {
    if (request.uses() > 1 || request.force())
      return Status(StatusCode::kInvalidArgument,
                    "a token with --replace is for one machine: leave out --uses");
    CAIRN_ASSIGN_OR_RETURN(replaced, deps_.machines.Named(request.machine().replaces()));
    CAIRN_RETURN_IF_ERROR(deps_.removal.Check(replaced, group, /*force=*/false));
    deps_.removal.AddAdvice(replaced, warnings);
    if (!HasMachineRole(roles)) roles = replaced.roles();
  }
  if (!HasMachineRole(roles))
    return Status(StatusCode::kInvalidArgument,
                  "--role needs some of master, chunkserver, client and gateway");
  CAIRN_RETURN_IF_ERROR(CheckGatewayRoleEnabled(deps_.meta, roles));
  if (roles.master() && !request.force()) CAIRN_RETURN_IF_ERROR(CheckNewMaster(replaced.id(), group));
  proto::TokenRecord token;
  CAIRN_ASSIGN_OR_RETURN(*token.mutable_grant(),
                         InvitedClientGrant(deps_.meta, request.access(), roles, replaced));
  *token.mutable_machine()->mutable_roles() = roles;
  token.mutable_machine()->set_replaces(request.force() && roles.master() ? kReplacesSingleMaster
                                                                          : replaced.id());
  return token;
}

Status MachineEnrolment::CheckNewMaster(const std::string& replaced,
                                        const proto::MasterGroupStatus& group) const {
  const MachineRecords masters = deps_.machines.Masters();
  if (group.has_etcd() && deps_.machines.founding().token().empty()) {
    return {StatusCode::kFailedPrecondition,
            "this cluster's masters and etcd were set up by hand: add masters in the same way "
            "(docs/operations/masters.md), and invite only with --role chunkserver,client"};
  }
  if (!AnyRunsLeader(masters, group)) {
    return {StatusCode::kFailedPrecondition,
            "master " + group.answered_by() +
                " was set up by hand: run `cairn machine init --adopt` on its machine first, or invite only "
                "with --role chunkserver,client"};
  }
  const auto stays = [&](const auto& machine) {
    return IsMemberMachine(machine) && machine.id() != replaced;
  };
  if (std::ranges::count_if(masters, stays) < kMaxMasterMachines) return Status::Ok();
  return {StatusCode::kResourceExhausted,
          fmt::format("the cluster has {} masters, which is the limit: replace or remove one, or invite with "
                      "--role chunkserver,client",
                      kMaxMasterMachines)};
}

Status MachineEnrolment::CheckUnique(const Plan& plan) const {
  for (const auto& [id, other] : deps_.machines.all()) {
    const std::string what = MachineClash(plan.machine, other);
    if (what.empty() || plan.replaced.contains(id)) continue;
    return {StatusCode::kAlreadyExists,
            fmt::format(
                "machine {0} ({1}) has this {2} already: give another --{2}, or take its place with the "
                "line that a recovery printed for {0}, or a token from `cairn machine invite --replace {0}`",
                other.name(), other.host(), what)};
  }
  return Status::Ok();
}

// The other masters' machines stay, since their chunkservers may hold the only replicas.
void MachineEnrolment::PlanTakeover(Plan* plan, MachineWarnings* warnings) const {
  plan->takes_over = true;
  plan->machine.set_first(true);
  plan->machine.clear_report();
  for (const auto& [id, other] : deps_.machines.all()) {
    if (id == plan->machine.id() || !IsMemberMachine(other) || !other.roles().master()) continue;
    // Its report lags behind the founding of etcd.
    const bool was_single = other.first() && !other.report().votes() &&
                            deps_.machines.founding().token().empty() &&
                            deps_.removal.CheckServers(other).ok();
    if (was_single || !MachineClash(plan->machine, other).empty()) {
      plan->replaced.insert(id);
    } else {
      warnings->Add(
          fmt::format("{0} is also on record as a master's machine: if it is gone with its data disks, run "
                      "`cairn machine remove {0}`",
                      other.name()));
    }
  }
}

Status MachineEnrolment::PlanWithToken(const proto::TokenRecord& token, const proto::MachineRoles& added,
                                       const proto::MasterGroupStatus& group, Plan* plan,
                                       MachineWarnings* warnings) const {
  const proto::MachineGrant& grant = token.machine();
  if (const auto beyond = MachineRolesBeyond(added, grant.roles()); HasMachineRole(beyond)) {
    proto::MachineGrant wanted = grant;
    *wanted.mutable_roles() = added;
    return MachineTokenRefused(deps_.meta, "does not allow the role " + MachineRolesText(beyond), wanted);
  }
  plan->token = token;
  if (added.client()) *plan->machine.mutable_client_grant() = token.grant();
  if (added.gateway()) *plan->machine.mutable_gateway_grant() = token.grant();
  if (grant.replaces() == kReplacesSingleMaster && added.master()) {
    if (group.has_etcd())
      return {StatusCode::kFailedPrecondition,
              "this master uses etcd, and only a single master can be adopted"};
    PlanTakeover(plan, warnings);
    return Status::Ok();
  }
  if (grant.replaces() == plan->machine.id())
    return {StatusCode::kFailedPrecondition, "the token replaces this very machine: use it on the new one"};
  if (const proto::MachineRecord* replaced = deps_.machines.Find(grant.replaces())) {
    CAIRN_RETURN_IF_ERROR(deps_.removal.Check(*replaced, group, /*force=*/false));
    plan->replaced.insert(replaced->id());
    if (IsMemberMachine(*replaced))
      warnings->Add("this join removes the former machine " + replaced->name() +
                    " and revokes its identities");
  }
  return added.master() ? CheckNewMaster(grant.replaces(), group) : Status::Ok();
}

Result<MachineEnrolment::Plan> MachineEnrolment::MakePlan(const proto::MachineRequest& request,
                                                          const proto::MasterGroupStatus& group,
                                                          MachineWarnings* warnings) const {
  Plan plan;
  proto::MachineRecord& machine = plan.machine;
  machine.set_id(identity::MachineId(request.secret()));
  const auto token = TokenOfApplicant(deps_, request);
  if (const proto::MachineRecord* known = deps_.machines.Find(machine.id())) {
    CAIRN_RETURN_IF_ERROR(CheckSameMachine(*known, request));
    machine = *known;
  } else {
    CAIRN_RETURN_IF_ERROR(token.status());
    CAIRN_RETURN_IF_ERROR(deps_.machines.CheckRoom());
  }
  proto::MachineRoles added = MachineRolesBeyond(request.roles(), machine.roles());
  // A known machine is adopted again if its master is single again, after a restore or --leave-etcd.
  if (token.ok() && token->machine().replaces() == kReplacesSingleMaster && !group.has_etcd()) {
    const auto voted = [](const proto::MachineRecord& other) { return other.report().votes(); };
    if (!machine.first() || std::ranges::any_of(deps_.machines.Masters(), voted)) added.set_master(true);
  }
  machine.set_name(request.name());
  machine.set_host(request.host());
  machine.mutable_roles()->MergeFrom(added);
  if (!HasMachineRole(machine.roles()))
    return Status(StatusCode::kInvalidArgument, "this machine would have no role: give --disk or --mount");
  CAIRN_RETURN_IF_ERROR(CheckGatewayRoleEnabled(deps_.meta, added));
  // A master's machine has the cluster key, so it needs no token for any volume.
  if (added.gateway() && machine.roles().master()) {
    added.clear_gateway();
    machine.mutable_gateway_grant()->set_all_volumes(proto::ACCESS_WRITE);
  }
  if (HasMachineRole(added)) {
    CAIRN_RETURN_IF_ERROR(token.status());
    // It has neither the cluster key nor etcd yet, so etcd must not be founded with it.
    if (added.master()) machine.clear_report();
    CAIRN_RETURN_IF_ERROR(PlanWithToken(*token, added, group, &plan, warnings));
    CAIRN_RETURN_IF_ERROR(CheckUnique(plan));
  }
  return plan;
}

// Their reports date from the backup. Those that still run report again, and only those found etcd anew.
void MachineEnrolment::ForgetFormerMasters(const Plan& plan, const proto::MasterGroupStatus& group) {
  for (proto::MachineRecord& other : deps_.machines.Masters()) {
    deps_.removal.Finish(other.id(), group, plan.machine.name());
    if (!IsMemberMachine(other)) continue;
    other.clear_report();
    other.clear_first();
    deps_.machines.Save(other);
  }
  deps_.machines.SaveFounding({});
}

void MachineEnrolment::MakeRoleTokens(const std::string& secret, proto::MachineRecord* machine,
                                      MachineWarnings* warnings) {
  for (const proto::Role role : identity::IdentityRolesOf(machine->roles())) {
    auto& identities = *machine->mutable_identities();
    const auto found = std::ranges::find(identities, role, &proto::MachineIdentity::role);
    proto::MachineIdentity& own = found == identities.end() ? *identities.Add() : *found;
    proto::TokenRecord token = RoleTokenFor(*machine, role);
    // A spent token still repeats its answer to the same key, unless the identity is revoked.
    token.set_uses_left(own.id() == 0 ? 1 : 0);
    own.set_role(role);
    own.set_token(deps_.tokens.PutForRole(token, identity::RoleTokenSecret(secret, role)));
    if (const auto joined = LoadIdentity(deps_.meta, own.id());
        own.id() != 0 && (!joined || IsRevoked(*joined))) {
      warnings->Add("the identity " + token.name() +
                    " was revoked: for a new one, run `cairn machine leave` and join with a new token");
    }
  }
}

Result<MachineEnrolment::Plan> MachineEnrolment::Enrol(const proto::MachineRequest& request,
                                                       const proto::MasterGroupStatus& group,
                                                       MachineWarnings* warnings) {
  CAIRN_RETURN_IF_ERROR(identity::CheckMachineName(request.name()));
  CAIRN_RETURN_IF_ERROR(identity::CheckMachineHost(request.host()));
  CAIRN_ASSIGN_OR_RETURN(Plan plan, MakePlan(request, group, warnings));
  proto::MachineRecord& machine = plan.machine;
  CAIRN_RETURN_IF_ERROR(deps_.tokens.CheckRoom(identity::IdentityRolesOf(machine.roles()).size()));
  for (const std::string& id : plan.replaced)
    deps_.removal.AddAdvice(deps_.machines.all().at(id), warnings, request.servers());
  if (request.action() == proto::MachineRequest::PREVIEW) return plan;

  if (plan.token) {
    const proto::TokenRecord& token = *plan.token;
    if (!HasTokenReceipt(deps_.meta, request, token)) {
      deps_.tokens.Spend(token);
      deps_.tokens.PutForRole({}, TokenReceiptSecret(request, token));
    }
    for (const std::string& id : plan.replaced) deps_.removal.Begin(id, group, token.created_by());
    if (plan.takes_over) ForgetFormerMasters(plan, group);
    deps_.events.Add(Severity::kInfo, "machine.joined",
                     fmt::format("machine {} ({}) joined as {} with token {}", machine.name(), machine.host(),
                                 MachineRolesText(machine.roles()), token.id()),
                     {.by = machine.name()});
  }
  MakeRoleTokens(request.secret(), &machine, warnings);
  deps_.machines.Save(machine);
  deps_.machines.NoteSeen(machine.id());
  machine = deps_.machines.all().at(machine.id());
  return plan;
}

Status MachineEnrolment::ChangeAddress(proto::MachineRecord machine, const proto::MachineRequest& request) {
  CAIRN_RETURN_IF_ERROR(identity::CheckMachineHost(request.host()));
  if (!IsMemberMachine(machine))
    return {
        StatusCode::kFailedPrecondition,
        "machine " + machine.name() + " was removed: run `cairn machine leave`, then join with a new token"};
  const std::string former = machine.host();
  if (former == request.host()) return Status::Ok();
  machine.set_host(request.host());
  for (const auto& [id, other] : deps_.machines.all()) {
    if (MachineClash(machine, other) != "address") continue;
    return {StatusCode::kAlreadyExists,
            fmt::format("machine {0} has the address {1} on record: first run `cairn machine move` there, or "
                        "`cairn machine remove {0}` if it is gone",
                        other.name(), other.host())};
  }
  if (request.action() == proto::MachineRequest::PREVIEW_ADDRESS) return Status::Ok();
  deps_.machines.Save(machine);
  deps_.events.Add(Severity::kInfo, "machine.moved",
                   fmt::format("machine {} moved from {} to {}", machine.name(), former, machine.host()),
                   {.by = machine.name()});
  return Status::Ok();
}

void MachineEnrolment::NoteJoined(const proto::IdentityRecord& joined) {
  for (const auto& [id, machine] : deps_.machines.all()) {
    for (int i = 0; i < machine.identities_size(); ++i) {
      if (machine.identities(i).id() != 0 || machine.identities(i).token() != joined.token()) continue;
      proto::MachineRecord changed = machine;
      changed.mutable_identities(i)->set_id(joined.id());
      return deps_.machines.Save(changed);
    }
  }
}

}  // namespace cairn::master
