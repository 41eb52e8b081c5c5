#include "master/access/identities.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <set>

#include "common/input_text.h"
#include "master/access/access_records.h"
#include "master/access/access_state.h"
#include "master/access/grants.h"
#include "master/log/event_log.h"
#include "master/runtime/round_clock.h"
#include "master/state/tenants/volumes.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxIdentityNameBytes = 64;

bool IsIdentityName(const std::string& name) {
  const auto allowed = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '.' || c == '_' || c == '-' || c == '@';
  };
  // A name of digits alone would read as an id.
  return name.find_first_not_of("0123456789") != std::string::npos && name.size() <= kMaxIdentityNameBytes &&
         name.front() != '-' && std::ranges::all_of(name, allowed);
}

std::set<std::string> IdentityNamesInUse(const MetaReader& meta) {
  std::set<std::string> names;
  for (const proto::IdentityRecord& identity : AllIdentities(meta)) {
    if (!IsRevoked(identity)) names.insert(identity.name());
  }
  return names;
}

std::optional<uint64_t> IdentityIdIn(std::string_view name) {
  const bool local = name.starts_with(kLocalNamePrefix);
  if (local) name.remove_prefix(kLocalNamePrefix.size());
  uint64_t number = 0;
  const auto [end, error] = std::from_chars(name.begin(), name.end(), number);
  const uint64_t base = local ? security::kLocalIdentityBase : 0;
  if (error != std::errc() || end != name.end() || number >= security::kLocalIdentityBase + UINT32_MAX - base)
    return std::nullopt;
  return base + number;
}

Status CheckRestrainable(const proto::IdentityRecord& identity) {
  const uint64_t base = security::kLocalIdentityBase;
  if (identity.grant().role() != proto::ROLE_MASTER && identity.id() != base &&
      identity.id() != base + geteuid())
    return Status::Ok();
  return {StatusCode::kFailedPrecondition,
          identity.name() +
              " can read the cluster key, so it has every right; to lock out a master's machine, "
              "see `cairn-master --new-authority`"};
}

}  // namespace

Status Identities::CheckNewName(const std::string& name) const {
  if (!IsIdentityName(name)) {
    return {StatusCode::kInvalidArgument, fmt::format("--name {}: use 1 to {} letters, digits, '.', '_', '@' "
                                                      "or '-', not digits alone, and no '-' first",
                                                      QuoteInput(name), kMaxIdentityNameBytes)};
  }
  if (!IdentityNamesInUse(deps_.meta).contains(name)) return Status::Ok();
  return {
      StatusCode::kAlreadyExists,
      fmt::format("the identity {0} exists: choose another name, or run `cairn identity revoke {0}` first",
                  name)};
}

Result<proto::IdentityRecord> Identities::Find(const std::string& name) const {
  std::optional<proto::IdentityRecord> found;
  if (const auto id = IdentityIdIn(name)) {
    found = LoadIdentity(deps_.meta, *id);
  } else {
    for (proto::IdentityRecord& identity : AllIdentities(deps_.meta)) {
      if (identity.name() == name && (!found || IsRevoked(*found))) found = std::move(identity);
    }
  }
  if (found) return *std::move(found);
  return Status(StatusCode::kNotFound,
                "there is no identity " + QuoteInput(name) +
                    ": see `cairn identity list`, or name a user of a master's machine as local:UID");
}

Status Identities::MakeRoom() {
  std::vector<proto::IdentityRecord> all = AllIdentities(deps_.meta);
  if (all.size() < kMaxIdentities) return Status::Ok();
  std::erase_if(all, [](const proto::IdentityRecord& identity) {
    // Chunkservers refuse one another by the list of revoked ids.
    return !IsRevoked(identity) || identity.id() >= security::kLocalIdentityBase ||
           identity.grant().role() == proto::ROLE_CHUNKSERVER;
  });
  if (all.empty()) {
    return {
        StatusCode::kResourceExhausted,
        fmt::format("the cluster has {} identities, which is the limit: revoke unused ones", kMaxIdentities)};
  }
  deps_.access.Forget(std::ranges::min_element(all, {}, &proto::IdentityRecord::revoked_unix_seconds)->id());
  return Status::Ok();
}

Status Identities::Store(const proto::IdentityRecord& identity) {
  if (!deps_.meta.Get(Family::kMeta, IdentityKey(identity.id()))) CAIRN_RETURN_IF_ERROR(MakeRoom());
  deps_.access.Save(identity);
  return Status::Ok();
}

Result<proto::IdentityRecord> Identities::Add(proto::IdentityRecord identity) {
  const std::string role(security::RoleName(static_cast<security::Role>(identity.grant().role())));
  const std::string stem = IsIdentityName(identity.name()) ? identity.name() : role;
  const std::set<std::string> taken = IdentityNamesInUse(deps_.meta);
  identity.set_name(stem);
  for (size_t n = 2; taken.contains(identity.name()); ++n) identity.set_name(fmt::format("{}-{}", stem, n));
  // After a restore, a counter would give this identity's rights to an earlier certificate.
  while (identity.id() == 0 || LoadIdentity(deps_.meta, identity.id()))
    identity.set_id(Uuid::Random().low % security::kLocalIdentityBase);
  identity.set_joined_unix_seconds(deps_.time.wall() / kNanosPerSecond);
  CAIRN_RETURN_IF_ERROR(Store(identity));
  deps_.events.Add(Severity::kInfo, "identity.joined",
                   fmt::format("{} joined as {} from {} with token {}", identity.name(), role,
                               identity.joined_from(), identity.token()),
                   {.by = identity.name()});
  return identity;
}

Result<std::string> Identities::Revoke(proto::IdentityRecord identity, const std::string& by) {
  CAIRN_RETURN_IF_ERROR(CheckRestrainable(identity));
  return MarkRevoked(std::move(identity), by);
}

void Identities::RevokeWithMachine(uint64_t id, const std::string& by) {
  // Only storing a new record can fail.
  if (auto identity = LoadIdentity(deps_.meta, id)) (void)MarkRevoked(*std::move(identity), by);
}

Result<std::string> Identities::MarkRevoked(proto::IdentityRecord identity, const std::string& by) {
  if (IsRevoked(identity)) return "identity " + identity.name() + " is revoked already";
  identity.set_revoked_unix_seconds(std::max<int64_t>(deps_.time.wall() / kNanosPerSecond, 1));
  CAIRN_RETURN_IF_ERROR(Store(identity));
  std::string outcome = "identity " + identity.name() + " is revoked";
  deps_.events.Add(Severity::kInfo, "identity.revoked", outcome, {.by = by});
  return outcome;
}

Result<std::string> Identities::GrantVolume(const proto::SecurityRequest& request) {
  const proto::VolumeAccess wanted = request.volume_access();
  if (!proto::VolumeAccess_IsValid(wanted))
    return Status(StatusCode::kInvalidArgument, "unknown kind of access");
  CAIRN_ASSIGN_OR_RETURN(const uint64_t volume, GrantedVolumeId(deps_.meta, request.volume()));
  CAIRN_ASSIGN_OR_RETURN(proto::IdentityRecord identity, Find(request.name()));
  CAIRN_RETURN_IF_ERROR(CheckRestrainable(identity));
  proto::AccessGrant& grant = *identity.mutable_grant();
  const auto refuse = [&](const char* why) {
    return Status(StatusCode::kFailedPrecondition, identity.name() + why);
  };
  if (grant.role() != proto::ROLE_HOST && grant.role() != proto::ROLE_USER &&
      grant.role() != proto::ROLE_GATEWAY)
    return refuse(" is neither a host nor a user nor a gateway, and only those are granted volumes");
  if (wanted < grant.all_volumes())
    return refuse(" has all volumes: to restrict it, revoke the identity and let it join with --volume");
  auto& volumes = *grant.mutable_volumes();
  if (IsRevoked(identity) && wanted != proto::ACCESS_NONE) {
    if (identity.id() < security::kLocalIdentityBase)
      return refuse(" is revoked: let it join with a new token");
    identity.clear_revoked_unix_seconds();
    volumes.clear();
  }
  volumes[volume] = wanted;
  for (auto it = volumes.begin(); it != volumes.end();) {
    const bool gone =
        it->second == proto::ACCESS_NONE || (it->first != 0 && !VolumeById(deps_.meta, it->first));
    it = gone ? volumes.erase(it) : std::next(it);
  }
  CAIRN_RETURN_IF_ERROR(Store(identity));
  const char* kind = wanted == proto::ACCESS_WRITE ? "read-write" : "read-only";
  std::string outcome = fmt::format("{} has {} access to volume {}", identity.name(),
                                    wanted == proto::ACCESS_NONE ? "no" : kind, request.volume());
  deps_.events.Add(Severity::kInfo, "volume.granted", outcome, {.by = request.operator_()});
  return outcome;
}

}  // namespace cairn::master
