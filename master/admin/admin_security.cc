#include "master/admin/admin_security.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>

#include "common/escape.h"
#include "common/identity/machine.h"
#include "common/identity/token.h"
#include "common/security/certificates.h"
#include "master/access/access_records.h"
#include "master/access/access_state.h"
#include "master/access/cluster_key.h"
#include "master/access/grants.h"
#include "master/access/identities.h"
#include "master/access/join_tokens.h"
#include "master/access/public_volumes.h"
#include "master/access/s3_keys.h"
#include "master/access/seal.h"
#include "master/access/token_addresses.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/machines/machine_enrolment.h"
#include "master/machines/machine_status.h"
#include "master/machines/master_machines.h"
#include "master/runtime/channels.h"
#include "master/runtime/round_clock.h"
#include "master/servers/capability_keys.h"
#include "master/servers/server_registry.h"
#include "master/sessions/session_registry.h"
#include "master/state/queries.h"
#include "master/state/snapshots/snapshots.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr size_t kJoinSecretBytes = 20;
constexpr size_t kMaxPeersNamed = 100;

proto::TokenInfo DescribeJoinToken(const MetaReader& meta, const MachineRegistry& machines,
                                   const proto::TokenRecord& token) {
  proto::TokenInfo info;
  info.set_id(token.id());
  info.set_name(token.name());
  *info.mutable_access() = DescribeGrant(meta, token.grant());
  info.set_expires_unix_seconds(token.expires_unix_seconds());
  info.set_uses_left(token.uses_left());
  info.set_created_by(token.created_by());
  if (!token.has_machine()) return info;
  info.mutable_access()->set_role("machine");
  *info.mutable_machine()->mutable_roles() = token.machine().roles();
  if (const auto* replaced = machines.Find(token.machine().replaces()))
    info.mutable_machine()->set_replaces(replaced->name());
  return info;
}

}  // namespace

void SecurityAdmin::Answer(const Request& request, std::function<void(Response)> done) {
  Response response;
  if (request.action() == Request::STATUS) {
    FillStatus(response.mutable_security());
  } else if (request.action() == Request::LIST_IDENTITIES) {
    ListIdentities(&response);
  } else if (request.action() == Request::LIST_TOKENS) {
    for (const proto::TokenRecord& token : deps_.tokens.Usable())
      *response.add_tokens() = DescribeJoinToken(deps_.meta, deps_.machines, token);
  } else if (request.action() == Request::LIST_MACHINES) {
    ListMachines(deps_.machines, deps_.servers, group_(), &response);
  } else if (request.action() == Request::LIST_PUBLIC) {
    for (const proto::PublicVolume& volume : PublicVolumes(deps_.meta))
      *response.add_public_volumes() = volume;
  } else if (request.action() == Request::LIST_S3_KEYS) {
    for (const proto::S3KeyRecord& key : AllS3Keys(deps_.meta))
      *response.add_keys() = S3Keys(deps_.meta, deps_.access).Describe(key);
  } else if (const auto outcome = Change(request, &response); outcome.ok()) {
    response.set_outcome(*outcome);
    CommitPipeline& pipeline = deps_.pipeline;
    return pipeline.WhenDurable(
        pipeline.has_uncommitted() ? pipeline.NextIndex() : pipeline.committed_index(),
        [done = std::move(done), response] { done(response); });
  } else {
    *response.mutable_status() = ToProto(outcome.status());
  }
  done(response);
}

void SecurityAdmin::FillStatus(proto::SecurityStatus* status) const {
  status->set_mode(std::string(security::ModeName(deps_.access.mode())));
  if (deps_.access.mode() == security::Mode::kOpen) return;
  status->set_ca_certificate(LoadSecurityRecord(deps_.meta).ca_certificate());
  if (const auto fingerprint = security::Fingerprint(status->ca_certificate()); fingerprint.ok())
    status->set_ca_fingerprint(HexDigitsOf(*fingerprint));
  if (const auto facts = security::ReadCertificate(status->ca_certificate()); facts.ok())
    status->set_ca_expires_unix_seconds(facts->expires_unix_seconds);
  status->set_revoked(static_cast<uint32_t>(deps_.access.revoked().size()));
  status->set_identities(static_cast<uint32_t>(AllIdentities(deps_.meta).size()) - status->revoked());
  status->set_tokens(static_cast<uint32_t>(deps_.tokens.Usable().size()));
  for (const std::string& peer : PeersWithoutIdentity()) status->add_without_identity(peer);
  for (const std::string& master : MastersWithoutKey()) status->add_masters_without_key(master);
}

void SecurityAdmin::ListIdentities(Response* response) const {
  std::map<uint64_t, uint32_t> connections;
  for (const auto& [id, session] : deps_.sessions.all()) {
    if (session.channel != nullptr) ++connections[session.channel->principal().id];
  }
  for (const auto& [id, server] : deps_.servers.all()) {
    if (server.channel != nullptr) ++connections[server.channel->principal().id];
  }
  std::vector<proto::IdentityRecord> all = AllIdentities(deps_.meta);
  std::ranges::stable_sort(all, {}, &proto::IdentityRecord::name);
  for (const proto::IdentityRecord& identity : all) {
    proto::IdentityInfo* info = response->add_identities();
    info->set_id(identity.id());
    info->set_name(identity.name());
    *info->mutable_access() = DescribeGrant(deps_.meta, identity.grant());
    info->set_joined_unix_seconds(identity.joined_unix_seconds());
    info->set_joined_from(identity.joined_from());
    info->set_revoked(IsRevoked(identity));
    info->set_revoked_unix_seconds(identity.revoked_unix_seconds());
    info->set_connections(connections[identity.id()]);
  }
}

std::vector<std::string> SecurityAdmin::PeersWithoutIdentity() const {
  std::vector<std::string> peers;
  if (deps_.access.enforced()) return peers;
  for (const auto& [id, server] : deps_.servers.all()) {
    if (server.mode == proto::SERVER_REMOVED) continue;
    const bool down = server.channel == nullptr;
    if (down || server.channel->principal().anonymous())
      peers.push_back(deps_.servers.Describe(id) + (down ? ", which is down" : ""));
  }
  for (const auto& [id, session] : deps_.sessions.all()) {
    if (!session.ended && session.principal.anonymous())
      peers.push_back(fmt::format("session {} ({})", id.value(), EscapeLine(session.client_name)));
  }
  peers.resize(std::min(peers.size(), kMaxPeersNamed));
  return peers;
}

std::vector<std::string> SecurityAdmin::MastersWithoutKey() const {
  const auto key = ReadClusterKey(deps_.options.security);
  const proto::MasterGroupStatus group = group_();
  if (!key.ok()) return {group.answered_by()};
  std::vector<std::string> names;
  for (const proto::MasterStatus& master : group.masters()) {
    if (master.name() != group.answered_by() && master.cluster_key_id() != ClusterKeyId(*key))
      names.push_back(master.name());
  }
  return names;
}

Result<std::string> SecurityAdmin::Change(const Request& request, Response* response) {
  if (request.action() == Request::ENABLE) return Enable(request, response);
  if (request.action() == Request::CREATE_S3_KEY) return CreateS3Key(request, response);
  if (request.action() == Request::REVOKE_S3_KEY) return RevokeS3Key(request);
  if (request.action() == Request::ALLOW_PUBLIC) return AllowPublic(request);
  if (request.action() == Request::DENY_PUBLIC) return DenyPublic(request);
  if (deps_.access.mode() == security::Mode::kOpen) {
    return Status(StatusCode::kFailedPrecondition,
                  "this cluster is open and has no identities: run `cairn security enable` first");
  }
  switch (request.action()) {
    case Request::ENFORCE:
      return Enforce(request, response);
    case Request::RELAX:
      return SetMode(security::Mode::kSwitching, request);
    case Request::ROTATE_KEYS: {
      deps_.capability_keys.Rotate();
      std::string outcome = "the keys that sign chunk access tokens are rotated";
      deps_.events.Add(Severity::kInfo, "security.keys-rotated", outcome, {.by = request.operator_()});
      return outcome;
    }
    case Request::CREATE_TOKEN:
      return CreateToken(request, response);
    case Request::INVITE_MACHINE:
      return InviteMachine(request, response);
    case Request::REMOVE_MACHINE:
      return RemoveMachine(request, response);
    case Request::REVOKE_TOKEN:
      return deps_.tokens.Revoke(request.name(), request.operator_());
    case Request::REVOKE_IDENTITY:
      return RevokeIdentity(request, response);
    case Request::GRANT_VOLUME:
      return deps_.identities.GrantVolume(request);
    default:
      return Status(StatusCode::kNotSupported, "this master does not know the action: upgrade it");
  }
}

Result<std::string> SecurityAdmin::Enable(const Request& request, Response* response) {
  if (deps_.access.mode() != security::Mode::kOpen) return SetMode(deps_.access.mode(), request);
  if (FeatureLevel(deps_.meta) < kTenantFeatureLevel) {
    return Status(
        StatusCode::kFailedPrecondition,
        fmt::format("security needs feature level {}: run `cairn feature-level raise`", kTenantFeatureLevel));
  }
  CAIRN_RETURN_IF_ERROR(LoadOrMakeClusterKey(deps_.options.security).status());
  const std::string key = ClusterKeyPath(deps_.options.security) + " on " + group_().answered_by();
  if (const auto keyless = MastersWithoutKey(); !keyless.empty()) {
    const std::string problem = fmt::format(
        "without the cluster key, {} cannot take over: copy {} into each one's data directory (mode 600)",
        fmt::join(keyless, " and "), key);
    if (!request.force()) {
      return Status(StatusCode::kFailedPrecondition,
                    problem +
                        " and try again in a few seconds; or add --force, and let them join with "
                        "`cairn token create --role master`");
    }
    response->add_warnings(problem);
  }
  response->add_warnings("the cluster key is " + key +
                         "; keep a copy elsewhere: backups need it and do not contain it");
  return SetMode(security::Mode::kSwitching, request);
}

Result<std::string> SecurityAdmin::Enforce(const Request& request, Response* response) {
  if (const auto peers = PeersWithoutIdentity(); !peers.empty()) {
    const std::string problem = fmt::format("these have shown no identity: {}", fmt::join(peers, "; "));
    if (!request.force()) {
      return Status(
          StatusCode::kFailedPrecondition,
          problem + ". Upgrade them and run `cairn join` on their machines, or lock them out with --force");
    }
    response->add_warnings(problem);
  }
  if (!deps_.access.enforced() && !request.force() &&
      std::ranges::any_of(AllS3Keys(deps_.meta), &proto::S3KeyRecord::open)) {
    return Status(StatusCode::kFailedPrecondition,
                  "S3 keys from before `cairn security enable` would stop working, since anybody could read "
                  "them. Replace and revoke them, or add --force");
  }
  return SetMode(security::Mode::kEnforced, request);
}

Result<std::string> SecurityAdmin::SetMode(security::Mode mode, const Request& request) {
  const std::string name(security::ModeName(mode));
  if (mode == deps_.access.mode()) return "security is " + name + " already";
  CAIRN_RETURN_IF_ERROR(deps_.access.SetMode(mode));
  std::string outcome =
      "security is " + name +
      (deps_.access.enforced() ? ": every peer needs an identity"
                               : ": peers without an identity are served until `cairn security enforce`");
  deps_.events.Add(request.action() == Request::RELAX ? Severity::kWarning : Severity::kInfo,
                   "security." + name, outcome, {.by = request.operator_()});
  return outcome;
}

Result<std::string> SecurityAdmin::CreateToken(const Request& request, Response* response) {
  proto::TokenRecord grants;
  CAIRN_ASSIGN_OR_RETURN(*grants.mutable_grant(), ResolveGrant(deps_.meta, request.access()));
  return IssueToken(grants, request, response);
}

Result<std::string> SecurityAdmin::InviteMachine(const Request& request, Response* response) {
  CAIRN_ASSIGN_OR_RETURN(const proto::TokenRecord grants,
                         deps_.enrolment.PlanInvitation(request, group_(), response->mutable_warnings()));
  return IssueToken(grants, request, response);
}

// The response names the machine only if this request is the one that removes it.
Result<std::string> SecurityAdmin::RemoveMachine(const Request& request, Response* response) {
  const proto::MasterGroupStatus group = group_();
  CAIRN_ASSIGN_OR_RETURN(const proto::MachineRecord machine, deps_.machines.Named(request.name()));
  CAIRN_RETURN_IF_ERROR(deps_.removal.Check(machine, group, request.force()));
  deps_.removal.AddAdvice(machine, response->mutable_warnings());
  if (IsMemberMachine(machine)) {
    response->add_machines()->set_name(machine.name());
    if (request.dry_run()) return "machine " + machine.name() + " would be removed";
    deps_.removal.Begin(machine.id(), group, request.operator_());
  }
  const bool leaving = deps_.machines.all().at(machine.id()).state() == proto::MachineRecord::LEAVING;
  return "machine " + machine.name() + (leaving ? " is leaving" : " is removed");
}

Result<std::string> SecurityAdmin::IssueToken(const proto::TokenRecord& grants, const Request& request,
                                              Response* response) {
  const proto::MasterGroupStatus group = group_();
  std::vector<std::string> advertised;
  for (const proto::MasterStatus& master : group.masters())
    advertised.insert(master.name() == group.leader() ? advertised.begin() : advertised.end(),
                      master.address());
  CAIRN_ASSIGN_OR_RETURN(
      const TokenAddresses masters,
      ChooseTokenAddresses({request.addresses().begin(), request.addresses().end()}, advertised));
  const proto::SecurityRecord authority = LoadSecurityRecord(deps_.meta);
  proto::JoinToken token;
  CAIRN_ASSIGN_OR_RETURN(*token.mutable_authority_fingerprint(),
                         security::Fingerprint(authority.ca_certificate()));
  CAIRN_ASSIGN_OR_RETURN(*token.mutable_secret(), RandomSecret(kJoinSecretBytes));
  CAIRN_ASSIGN_OR_RETURN(const proto::TokenRecord record,
                         deps_.tokens.Create(grants, request, token.secret()));
  *response->add_tokens() = DescribeJoinToken(deps_.meta, deps_.machines, record);
  if (request.dry_run()) return fmt::format("a token would lead to {}", fmt::join(masters.addresses, ", "));
  token.set_cluster_id(authority.cluster());
  if (!record.has_machine()) token.set_role(record.grant().role());
  for (const proto::Role role : identity::IdentityRolesOf(record.machine().roles())) {
    if (role != proto::ROLE_ADMIN) token.add_machine_roles(role);
  }
  token.set_expires_unix_seconds(record.expires_unix_seconds());
  token.mutable_masters()->Add(masters.addresses.begin(), masters.addresses.end());
  response->set_token(identity::EncodeToken(token));
  if (masters.only_loopback && request.addresses().empty()) {
    response->add_warnings(
        fmt::format("the token names only a loopback address, which other machines cannot reach: see {}the "
                    "master's --listen and --advertise",
                    record.has_machine() ? "" : "--address, and "));
  }
  return fmt::format("token {} leads to {}", record.id(), fmt::join(masters.addresses, ", "));
}

Result<std::string> SecurityAdmin::RevokeIdentity(const Request& request, Response* response) {
  CAIRN_ASSIGN_OR_RETURN(const proto::IdentityRecord revoked, deps_.identities.Find(request.name()));
  const std::vector<proto::TokenRecord> tokens = deps_.tokens.Usable();
  if (std::ranges::count(tokens, revoked.token(), &proto::TokenRecord::id) != 0)
    response->add_warnings("its token can still be used: run `cairn token revoke " + revoked.token() + "`");
  for (const auto& [id, server] : deps_.servers.all()) {
    if (server.channel != nullptr && server.channel->principal().id == revoked.id())
      response->add_warnings(deps_.servers.Describe(id) + " uses it, and is down until it joins again");
  }
  if (revoked.grant().role() == proto::ROLE_GATEWAY)
    response->add_warnings("it may know the secrets of its volumes' S3 keys: see `cairn s3 key list`");
  if (revoked.grant().level() == proto::ADMIN_OWN)
    response->add_warnings(
        "tokens and identities that it created stay valid: see `cairn token list` and `cairn events`");
  if (!deps_.access.enforced())
    response->add_warnings("it can still connect without an identity until `cairn security enforce`");
  return deps_.identities.Revoke(revoked, request.operator_());
}

Result<std::string> SecurityAdmin::CreateS3Key(const Request& request, Response* response) {
  const S3Keys s3_keys(deps_.meta, deps_.access);
  CAIRN_ASSIGN_OR_RETURN(const proto::S3KeyRecord key,
                         s3_keys.Make(request, deps_.time.wall() / kNanosPerSecond));
  deps_.pipeline.Put(Family::kMeta, S3KeyRecordKey(key.id()), key.SerializeAsString());
  *response->add_keys() = s3_keys.Describe(key);
  response->set_secret_access_key(s3_keys.SecretOf(key));
  if (key.open())
    response->add_warnings("this cluster is open, so anybody who reaches the master can read the key");
  const proto::Credentials& user = key.grant().user();
  const auto [volume, access] = *key.grant().volumes().begin();
  if (access == proto::ACCESS_WRITE &&
      !CheckAccess(deps_.meta, RootOfVolume(volume), kMayWrite | kMayExecute, user).ok())
    response->add_warnings(fmt::format(
        "uid {} may not write to the volume's top directory, so the key cannot create buckets", user.uid()));
  std::string outcome = fmt::format("S3 key {} ({}) acts as uid {}", key.name(), key.id(), user.uid());
  deps_.events.Add(Severity::kInfo, "s3.key-created", outcome, {.by = request.operator_()});
  return outcome;
}

Result<std::string> SecurityAdmin::RevokeS3Key(const Request& request) {
  CAIRN_ASSIGN_OR_RETURN(const proto::S3KeyRecord key, S3Keys(deps_.meta, deps_.access).Find(request.name()));
  deps_.pipeline.Delete(Family::kMeta, S3KeyRecordKey(key.id()));
  std::string outcome = fmt::format("S3 key {} ({}) is revoked", key.name(), key.id());
  deps_.events.Add(Severity::kInfo, "s3.key-revoked", outcome, {.by = request.operator_()});
  return outcome;
}

Result<std::string> SecurityAdmin::AllowPublic(const Request& request) {
  CAIRN_ASSIGN_OR_RETURN(const proto::PublicVolume volume, MakePublicVolume(deps_.meta, request));
  deps_.pipeline.Put(Family::kMeta, PublicVolumeKey(volume.id()), volume.SerializeAsString());
  std::string outcome = fmt::format("owners in volume {} may make objects public, at the host names {}",
                                    volume.volume(), fmt::join(volume.hosts(), ", "));
  deps_.events.Add(Severity::kInfo, "s3.public-allowed", outcome, {.by = request.operator_()});
  return outcome;
}

Result<std::string> SecurityAdmin::DenyPublic(const Request& request) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t volume, GrantedVolumeId(deps_.meta, request.volume()));
  deps_.pipeline.Delete(Family::kMeta, PublicVolumeKey(volume));
  std::string outcome = "nothing in volume " + request.volume() + " is public";
  deps_.events.Add(Severity::kInfo, "s3.public-denied", outcome, {.by = request.operator_()});
  return outcome;
}

}  // namespace cairn::master
