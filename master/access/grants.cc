#include "master/access/grants.h"

#include <algorithm>
#include <array>
#include <map>
#include <string_view>

#include "common/escape.h"
#include "common/input_text.h"
#include "common/security/principal.h"
#include "master/state/tenants/volumes.h"
#include "master/state/transactions/objects.h"

namespace cairn::master {
namespace {

constexpr std::array<std::string_view, 4> kGrantLevelNames = {"", "view", "operate", "own"};
constexpr int kMaxPinnedGroups = 1024;

Status BadGrant(const std::string& why) { return {StatusCode::kInvalidArgument, why}; }

Status ResolveAdminLevel(const proto::AccessInfo& info, proto::AccessGrant* grant) {
  const std::string name = info.level().empty() ? "own" : AsciiLower(info.level());
  const auto* level = std::ranges::find(kGrantLevelNames, name);
  if (level == kGrantLevelNames.end())
    return BadGrant("--level is view, operate or own, not " + QuoteInput(info.level()));
  grant->set_level(static_cast<proto::AdminLevel>(level - kGrantLevelNames.begin()));
  if (grant->level() == proto::ADMIN_OWN) grant->set_all_volumes(proto::ACCESS_WRITE);
  return Status::Ok();
}

Status ResolvePinnedUser(const proto::AccessInfo& info, proto::AccessGrant* grant) {
  if (!info.has_user()) return BadGrant("--role user needs --uid");
  if (info.user().uid() == UINT32_MAX || info.user().gid() == UINT32_MAX)
    return BadGrant("--uid and --gid must be below 4294967295");
  if (info.user().groups_size() > kMaxPinnedGroups)
    return BadGrant("--groups takes at most " + std::to_string(kMaxPinnedGroups) + " groups");
  proto::Credentials* user = grant->mutable_user();
  user->set_uid(info.user().uid());
  user->set_gid(info.user().gid());
  *user->mutable_groups() = info.user().groups();
  user->set_groups_known(true);
  return Status::Ok();
}

Status ResolveGrantedVolumes(const MetaReader& meta, const proto::AccessInfo& info,
                             proto::AccessGrant* grant) {
  const proto::VolumeAccess most = info.read_only() ? proto::ACCESS_READ : proto::ACCESS_WRITE;
  if (info.all_volumes()) {
    if (!info.volumes().empty()) return BadGrant("give either --all-volumes or --volume");
    grant->set_all_volumes(most);
  } else if (info.volumes().empty()) {
    (*grant->mutable_volumes())[0] = most;
  }
  for (const proto::GrantedVolume& volume : info.volumes()) {
    CAIRN_ASSIGN_OR_RETURN(const uint64_t id, GrantedVolumeId(meta, volume.name()));
    if (grant->volumes().contains(id))
      return BadGrant("--volume names " + QuoteInput(volume.name()) + " twice");
    (*grant->mutable_volumes())[id] = volume.read_only() ? proto::ACCESS_READ : most;
  }
  return Status::Ok();
}

}  // namespace

Result<uint64_t> GrantedVolumeId(const MetaReader& meta, const std::string& name) {
  if (name == "/") return uint64_t{0};
  std::string bare = DecodeName(name.starts_with('/') ? name.substr(1) : name);
  if (bare.ends_with('/')) bare.pop_back();
  CAIRN_ASSIGN_OR_RETURN(const proto::VolumeRecord volume, VolumeByName(meta, bare));
  return volume.id();
}

Result<proto::AccessGrant> ResolveGrant(const MetaReader& meta, const proto::AccessInfo& info) {
  using security::Role;
  const Role role = security::ParseRole(AsciiLower(info.role())).value_or(Role::kNone);
  if (role == Role::kNone)
    return BadGrant("--role is chunkserver, host, user, gateway, admin or master, not " +
                    QuoteInput(info.role()));
  const bool tenant = role == Role::kHost || role == Role::kUser || role == Role::kGateway;
  if (role == Role::kGateway) CAIRN_RETURN_IF_ERROR(CheckObjectsEnabled(meta));
  if (role != Role::kAdmin && !info.level().empty()) return BadGrant("--level is only for --role admin");
  if (role != Role::kHost && info.provisioner()) return BadGrant("--provisioner is only for --role host");
  if (role != Role::kUser && info.has_user()) return BadGrant("--uid is only for --role user");
  if (!tenant && (info.all_volumes() || info.read_only() || !info.volumes().empty()))
    return BadGrant("--volume, --all-volumes and --read-only are only for --role host or user, or gateway");
  proto::AccessGrant grant;
  grant.set_role(static_cast<proto::Role>(role));
  grant.set_provisioner(info.provisioner());
  if (role == Role::kAdmin) CAIRN_RETURN_IF_ERROR(ResolveAdminLevel(info, &grant));
  if (role == Role::kUser) CAIRN_RETURN_IF_ERROR(ResolvePinnedUser(info, &grant));
  if (tenant) CAIRN_RETURN_IF_ERROR(ResolveGrantedVolumes(meta, info, &grant));
  return grant;
}

proto::AccessInfo DescribeGrant(const MetaReader& meta, const proto::AccessGrant& grant) {
  proto::AccessInfo info;
  info.set_role(std::string(security::RoleName(static_cast<security::Role>(grant.role()))));
  info.set_level(std::string(kGrantLevelNames.at(grant.level())));
  info.set_provisioner(grant.provisioner());
  info.set_all_volumes(grant.all_volumes() != proto::ACCESS_NONE);
  info.set_read_only(grant.all_volumes() == proto::ACCESS_READ);
  if (grant.has_user()) *info.mutable_user() = grant.user();
  std::map<std::string, proto::VolumeAccess> by_name;
  for (const auto& entry : grant.volumes()) {
    if (entry.first == 0) {
      by_name["/"] = entry.second;
    } else if (const auto volume = VolumeById(meta, entry.first)) {
      by_name[EncodeName(volume->name())] = entry.second;
    }
  }
  for (const auto& [name, access] : by_name) {
    proto::GrantedVolume* volume = info.add_volumes();
    volume->set_name(name);
    volume->set_read_only(access == proto::ACCESS_READ);
  }
  return info;
}

}  // namespace cairn::master
