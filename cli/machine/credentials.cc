#include "cli/machine/credentials.h"

#include <fmt/format.h>

#include <filesystem>

#include "cli/core/context.h"
#include "cli/core/system.h"
#include "cli/machine/cluster_link.h"
#include "cli/machine/layout.h"
#include "cli/machine/services.h"
#include "common/identity/join.h"
#include "common/identity/machine.h"
#include "common/input_text.h"

namespace cairn::cli {
namespace {

constexpr char kFormerIdentities[] = "/etc/cairn/former-identities";

std::string EnrolledIdentityName(const proto::MachineState& state, proto::Role role) {
  return std::string(security::RoleName(static_cast<security::Role>(role))) + "@" + state.name();
}

bool WasJoinedByHand(const identity::Identity& own, const proto::MachineState& state, proto::Role role) {
  const auto authority = security::Fingerprint(own.authority);
  return authority.ok() && *authority == state.authority_fingerprint() &&
         !own.name.starts_with(EnrolledIdentityName(state, role));
}

Result<bool> HasMachineIdentity(MachineChanges& changes, proto::Role role) {
  if (role == proto::ROLE_MASTER) {
    CAIRN_ASSIGN_OR_RETURN(const std::string key, ClusterKeyOfMachine(changes));
    return changes.dry_run() && changes.state().first() ? Result<bool>(true) : PathExists(key);
  }
  const auto own = ReadMachineIdentity(changes.state(), role);
  if (own.code() == StatusCode::kNotFound || own.code() == StatusCode::kMalformed) return false;
  CAIRN_RETURN_IF_ERROR(own.status());
  if (WasJoinedByHand(*own, changes.state(), role))
    changes.Warn("the identity " + own->name +
                 " was joined by hand; removing this machine will not revoke it");
  return true;
}

Status JoinInRole(MachineChanges& changes, proto::Role role) {
  const proto::MachineState& state = changes.state();
  proto::JoinToken token;
  token.set_authority_fingerprint(state.authority_fingerprint());
  token.set_cluster_id(state.cluster_id());
  token.set_role(role);
  token.set_secret(identity::RoleTokenSecret(state.secret(), role));
  *token.mutable_masters() = state.master_addresses();
  while (true) {
    Status joined = identity::Join(token, {.give_up = Interrupted}).status();
    if (!ClusterIsAway(joined)) return joined;
    CAIRN_RETURN_IF_ERROR(changes.Pause("a master to lead"));
  }
}

}  // namespace

Result<std::string> ClusterKeyOfMachine(const MachineChanges& changes) {
  CAIRN_ASSIGN_OR_RETURN(const auto configured, changes.Configured(kMasterConf, "cluster-key-file"));
  const std::string own = std::string(kMasterDirectory) + "/cluster-key";
  const std::string joined = std::string(kServerDirectory) + "/cluster-key";
  CAIRN_ASSIGN_OR_RETURN(const bool has_own, PathExists(own));
  CAIRN_ASSIGN_OR_RETURN(const bool has_joined, PathExists(joined));
  return configured.value_or(has_joined && !has_own ? joined : own);
}

std::string ClusterOfMasterDirectory() {
  const auto directory = HeldDirectory::Open(kMasterDirectory);
  const auto mark = directory.ok() ? directory->Read("cluster-key.id") : directory.status();
  return mark.ok() && *mark ? std::string(TrimPadding(**mark)) : "";
}

Status FetchMachineIdentities(MachineChanges& changes) {
  for (const proto::Role role : identity::IdentityRolesOf(changes.state().roles())) {
    CAIRN_ASSIGN_OR_RETURN(const bool present, HasMachineIdentity(changes, role));
    if (present) continue;
    if (role == proto::ROLE_CHUNKSERVER) CAIRN_RETURN_IF_ERROR(changes.Begin(kRestartChunkserverMark));
    if (role == proto::ROLE_GATEWAY) CAIRN_RETURN_IF_ERROR(changes.Begin(kRestartGatewayMark));
    CAIRN_RETURN_IF_ERROR(changes.Step(
        role == proto::ROLE_MASTER ? "fetch the cluster key"
                                   : "get the identity " + EnrolledIdentityName(changes.state(), role),
        [&] { return JoinInRole(changes, role); }));
  }
  return Status::Ok();
}

Status RetireMachineIdentities(MachineChanges& changes) {
  for (const proto::Role role :
       {proto::ROLE_ADMIN, proto::ROLE_CHUNKSERVER, proto::ROLE_HOST, proto::ROLE_GATEWAY}) {
    const std::filesystem::path directory = MachineIdentityDirectory(changes.state(), role);
    CAIRN_ASSIGN_OR_RETURN(const bool exists, PathExists(directory));
    const auto own = ReadMachineIdentity(changes.state(), role);
    if (!exists || (own.ok() && WasJoinedByHand(*own, changes.state(), role))) continue;
    if (role == proto::ROLE_HOST) CAIRN_RETURN_IF_ERROR(changes.Begin(kRemountMark));
    CAIRN_RETURN_IF_ERROR(CreateMachineDirectory(changes, kFormerIdentities));
    CAIRN_RETURN_IF_ERROR(changes.MoveAside(directory, kFormerIdentities / directory.filename()));
  }
  return Status::Ok();
}

Status RetireMasterData(MachineChanges& changes) {
  // Within the directory, which may be a mount point, and under names that a seeding master tolerates.
  CAIRN_ASSIGN_OR_RETURN(const auto names, NamesInDirectory(kMasterDirectory));
  for (const std::string& name : names) {
    const bool tolerated = name == "meta" || name.starts_with("meta.") || name.starts_with("cluster-key");
    if (tolerated && name.find(".old") != std::string::npos) continue;
    CAIRN_RETURN_IF_ERROR(
        changes.MoveAside(fmt::format("{}/{}", kMasterDirectory, name),
                          tolerated ? "" : fmt::format("{}/meta.{}", kMasterDirectory, name)));
  }
  return changes.MoveAside(std::string(kServerDirectory) + "/cluster-key");
}

Status RetireMasterStore(MachineChanges& changes) {
  const std::string directory = kMasterDirectory;
  CAIRN_RETURN_IF_ERROR(changes.MoveAside(directory + "/meta"));
  return changes.MoveAside(directory + "/tail", directory + "/meta.tail");
}

Status RemoveClusterKey(MachineChanges& changes) {
  CAIRN_ASSIGN_OR_RETURN(const std::filesystem::path file, ClusterKeyOfMachine(changes));
  CAIRN_ASSIGN_OR_RETURN(const bool exists, PathExists(file));
  if (!exists) return Status::Ok();
  if (!PathIsWithin(file, kServerDirectory)) {
    changes.Warn("the cluster key stays in " + file.string() + "; remove it yourself");
    return Status::Ok();
  }
  CAIRN_ASSIGN_OR_RETURN(const auto home, HeldDirectory::Open(file.parent_path()));
  const auto key = home.Read(file.filename());
  // Earlier enrolments left copies. Keys with another content may be the only ones for old backups.
  for (const std::string place : {kServerDirectory, kMasterDirectory}) {
    CAIRN_ASSIGN_OR_RETURN(const auto names, NamesInDirectory(place));
    for (const std::string& name : names) {
      if (!key.ok() || !name.starts_with("cluster-key") || place + "/" + name == file.string()) continue;
      CAIRN_ASSIGN_OR_RETURN(const auto directory, HeldDirectory::Open(place));
      if (const auto copy = directory.Read(name); copy.ok() && *copy == *key)
        CAIRN_RETURN_IF_ERROR(changes.RemoveFile(place + "/" + name).status());
    }
  }
  return changes.RemoveFile(file).status();
}

}  // namespace cairn::cli
