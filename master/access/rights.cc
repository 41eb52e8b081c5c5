#include "master/access/rights.h"

#include "master/access/access_records.h"

namespace cairn::master {
namespace {

constexpr char kHowToJoin[] =
    "get a token from an administrator (`cairn token create`) and run `cairn join TOKEN`";

proto::Credentials CredentialsOfLocalUser(const security::Principal& user) {
  constexpr uint32_t kNoGroup = 65534;
  proto::Credentials credentials;
  credentials.set_uid(user.local_uid());
  credentials.set_gid(user.groups.empty() ? kNoGroup : user.groups.front());
  credentials.mutable_groups()->Add(user.groups.begin(), user.groups.end());
  credentials.set_groups_known(true);
  return credentials;
}

}  // namespace

security::Mode SecurityModeOf(const MetaReader& meta) {
  return static_cast<security::Mode>(LoadSecurityRecord(meta).mode());
}

Status IdentityRequired() {
  return {
      StatusCode::kAccessDenied,
      std::string("this cluster enforces security and needs TLS with an identity: with a current release, ") +
          kHowToJoin};
}

std::optional<Result<Rights>> InherentRights(security::Mode mode, const security::Principal& principal) {
  using security::Role;
  const std::string name = security::Describe(principal);
  if (principal.anonymous()) {
    if (mode == security::Mode::kEnforced) return IdentityRequired();
    return Rights{.name = name, .admin = proto::ADMIN_VIEW, .all_volumes = proto::ACCESS_WRITE};
  }
  // These can read the cluster key, so no record could restrain them.
  if (principal.role == Role::kMaster || (principal.local() && principal.role == Role::kAdmin))
    return Rights{.name = name, .admin = proto::ADMIN_OWN, .all_volumes = proto::ACCESS_WRITE};
  if (principal.local() && principal.role == Role::kChunkserver) return Rights{.name = name};
  return std::nullopt;
}

Result<Rights> RightsOf(const MetaReader& meta, const security::Principal& principal) {
  const security::Mode mode = SecurityModeOf(meta);
  CAIRN_RETURN_IF_ERROR(meta.status());  // a failed read looks like an absent record
  if (auto inherent = InherentRights(mode, principal)) return *std::move(inherent);
  const auto identity = LoadIdentity(meta, principal.id);
  CAIRN_RETURN_IF_ERROR(meta.status());
  if (!identity || static_cast<security::Role>(identity->grant().role()) != principal.role) {
    return Status(StatusCode::kAccessDenied,
                  "the identity " + security::Describe(principal) +
                      " is unknown, perhaps after a restore or a new authority: " + kHowToJoin);
  }
  if (IsRevoked(*identity))
    return Status(StatusCode::kAccessDenied,
                  "the identity " + identity->name() + " was revoked: " +
                      (principal.local() ? "`cairn volume grant` lets it back" : kHowToJoin));
  const proto::AccessGrant& grant = identity->grant();
  Rights rights{.name = identity->name(), .admin = grant.level(), .all_volumes = grant.all_volumes()};
  rights.provisioner = grant.provisioner();
  for (const auto& entry : grant.volumes()) rights.volumes[entry.first] = entry.second;
  if (principal.role == security::Role::kUser)
    rights.pinned = principal.local() ? CredentialsOfLocalUser(principal) : grant.user();
  return rights;
}

}  // namespace cairn::master
