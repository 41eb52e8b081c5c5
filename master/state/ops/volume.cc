// Creating, changing and removing volumes.
#include <algorithm>
#include <optional>
#include <set>
#include <string>

#include "common/escape.h"
#include "master/state/feed/feed_log.h"
#include "master/state/namespace_ops.h"
#include "master/state/ops/ops.h"
#include "master/state/queries.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/streams/mirrors.h"
#include "master/state/streams/staging.h"
#include "master/state/tenants/quotas.h"
#include "master/state/tenants/volumes.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxVolumeNameBytes = 63;
constexpr uint64_t kMinVolumeBytesPerSecond = 64 << 10;

// Names appear in NAME:ro, in lists with commas, and in labels of metrics.
Status CheckVolumeName(const std::string& name) {
  const auto alphanumeric = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
  };
  const auto allowed = [&](char c) { return alphanumeric(c) || c == '.' || c == '_' || c == '-'; };
  if (!name.empty() && name.size() <= kMaxVolumeNameBytes && alphanumeric(name[0]) &&
      std::ranges::all_of(name, allowed))
    return Status::Ok();
  return {StatusCode::kInvalidArgument,
          "'" + EncodeName(name.substr(0, kMaxNameBytes)) + "' is not a volume name: use up to " +
              std::to_string(kMaxVolumeNameBytes) +
              " ASCII letters, digits, '.', '_' and '-', starting with a letter or digit"};
}

Status SetVolumePolicy(Context& c, InodeId root, const proto::VolumeSettings& settings) {
  if (!settings.has_replicas() && !settings.has_write_quorum() && !settings.has_servers())
    return Status::Ok();
  proto::Policy policy = OwnPolicy(c.txn(), root).value_or(proto::Policy());
  if (settings.has_replicas()) policy.set_replicas(settings.replicas());
  if (settings.has_replicas() || settings.has_write_quorum())
    policy.set_write_quorum(settings.write_quorum());
  if (settings.has_servers()) policy.clear_servers();
  const auto& listed = settings.servers().servers();
  for (const uint32_t id : std::set<uint32_t>(listed.begin(), listed.end())) {
    const auto server = Load<proto::ServerRecord>(c.txn(), Family::kServers, keys::Server(ServerId(id)));
    if (!server || server->mode() == proto::SERVER_REMOVED)
      return {StatusCode::kNotFound,
              "there is no server " + ToString(ServerId(id)) + "; see `cairn server list`"};
    policy.add_servers(id);
  }
  CAIRN_RETURN_IF_ERROR(StorePolicy(c, root, policy));
  const uint32_t replicas = c.reply().policy().effective().replicas();
  if (policy.servers().empty() || static_cast<uint32_t>(policy.servers_size()) >= replicas)
    return Status::Ok();
  return {StatusCode::kInvalidArgument,
          std::to_string(replicas) + " replicas need as many servers, and the volume would have " +
              std::to_string(policy.servers_size()) + ": name more with --servers, or lower --replicas"};
}

Status SetVolumeOwner(Context& c, InodeId root, const proto::VolumeSettings& settings) {
  if (!settings.has_uid() && !settings.has_gid()) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(CheckNotRolling(c.txn(), root.value()));
  if (IsReadOnlyVolume(c.txn(), root.value()))
    return {StatusCode::kReadOnly, "the volume is a read-only mirror; change the owner at its source"};
  CAIRN_ASSIGN_OR_RETURN(Directory directory, OpenDirectory(c.txn(), root));
  if (settings.has_uid()) directory.record.set_uid(settings.uid());
  if (settings.has_gid()) directory.record.set_gid(settings.gid());
  c.Touch(&directory.record);
  SaveDirectory(c, directory);
  return Status::Ok();
}

Status ConfigureVolume(Context& c, proto::VolumeRecord volume, const proto::VolumeSettings& settings) {
  const InodeId root(volume.id());
  if (settings.bytes_per_second() != 0 && settings.bytes_per_second() < kMinVolumeBytesPerSecond) {
    return {StatusCode::kInvalidArgument,
            "a bandwidth of " + std::to_string(settings.bytes_per_second()) +
                " bytes per second is below the minimum of 64KiB/s; 0 means no limit"};
  }
  if (settings.has_requests_per_second()) volume.set_requests_per_second(settings.requests_per_second());
  if (settings.has_bytes_per_second()) volume.set_bytes_per_second(settings.bytes_per_second());
  if (settings.has_write_behind()) {
    if (FeatureLevel(c.txn()) < kWriteBehindFeatureLevel)
      return {StatusCode::kFailedPrecondition,
              "no mount writes behind below feature level 12; set this after `cairn feature-level raise`"};
    volume.set_no_write_behind(!settings.write_behind());
  }
  if (settings.default_snapshot_quota()) volume.clear_snapshot_quota_bytes();
  if (settings.has_snapshot_quota_bytes()) {
    if (!HasSharing(c.txn()))
      return {StatusCode::kFailedPrecondition,
              "snapshot quotas need feature level 7: run `cairn feature-level raise`"};
    volume.set_snapshot_quota_bytes(settings.snapshot_quota_bytes());
  }
  Save(&c.txn(), Family::kMeta, VolumeKey(volume.id()), volume);
  CAIRN_RETURN_IF_ERROR(SetVolumePolicy(c, root, settings));
  CAIRN_RETURN_IF_ERROR(SetVolumeOwner(c, root, settings));
  if (!settings.has_quota_bytes() && !settings.has_quota_inodes()) return Status::Ok();
  return SetQuota(&c.txn(), root,
                  settings.has_quota_bytes() ? std::optional(settings.quota_bytes()) : std::nullopt,
                  settings.has_quota_inodes() ? std::optional(settings.quota_inodes()) : std::nullopt);
}

Status CreateVolume(Context& c, const proto::VolumesRequest& op) {
  if (FeatureLevel(c.txn()) < kTenantFeatureLevel) {
    return {StatusCode::kFailedPrecondition,
            "volumes need feature level " + std::to_string(kTenantFeatureLevel) + ", and the cluster is at " +
                std::to_string(FeatureLevel(c.txn())) +
                ": upgrade all servers, then run `cairn feature-level raise`"};
  }
  CAIRN_RETURN_IF_ERROR(CheckVolumeName(op.name()));
  CAIRN_RETURN_IF_ERROR(CheckNotRolling(c.txn(), 0));
  if (VolumeByName(c.txn(), op.name()).ok())
    return {StatusCode::kAlreadyExists,
            "volume '" + op.name() + "' exists already; change it with `cairn volume set`"};
  if (LoadDentry(c.txn(), kRootInode, op.name()))
    return {StatusCode::kAlreadyExists,
            "/" + op.name() + " exists already and is not a volume: rename it, or choose another name"};
  if (AllVolumes(c.txn()).size() >= kMaxVolumes)
    return {StatusCode::kResourceExhausted,
            "a cluster has at most " + std::to_string(kMaxVolumes) + " volumes: remove one first"};
  CAIRN_ASSIGN_OR_RETURN(Directory top, OpenDirectory(c.txn(), kRootInode));
  CAIRN_ASSIGN_OR_RETURN(auto made, NewInode(c, &top, op.name(), proto::DIRECTORY, 0755));
  auto& [root, record] = made;
  record.set_volume(root.value());
  // A tenant inherits neither the group nor the ACL of "/".
  record.set_mode(0755);
  record.clear_gid();
  record.clear_access_acl();
  record.clear_default_acl();
  SaveInode(&c.txn(), root, record);
  SaveDirectory(c, top);
  proto::VolumeRecord volume;
  volume.set_id(root.value());
  volume.set_name(op.name());
  return ConfigureVolume(c, volume, op.settings());
}

// The caller has made sure that the volume has no orphans, which takes too long for one command.
Status RemoveVolume(Context& c, const proto::VolumeRecord& volume) {
  CAIRN_RETURN_IF_ERROR(CheckNotRolling(c.txn(), volume.id()));
  if (HasStaging(c.txn(), volume.id())) {
    return {StatusCode::kNotEmpty, "volume '" + volume.name() +
                                       "' holds a partly received snapshot: discard it with `cairn snapshot "
                                       "receive --abort`"};
  }
  if (!SnapshotsOf(c.txn(), volume.id()).empty()) {
    const char* advice = NewestSnapshot(c.txn(), volume.id()) != 0
                             ? "' has snapshots: remove them with `cairn snapshot remove` first"
                             : "' is still freeing removed snapshots: try again shortly";
    return {StatusCode::kNotEmpty, "volume '" + volume.name() + advice};
  }
  DeleteStaging(&c.txn(), volume.id());
  CAIRN_ASSIGN_OR_RETURN(const Directory root, OpenDirectory(c.txn(), InodeId(volume.id())));
  if (root.record.size() > 0) {
    return {StatusCode::kNotEmpty,
            "volume '" + volume.name() + "' is not empty: delete everything in /" + volume.name() + " first"};
  }
  CAIRN_ASSIGN_OR_RETURN(Directory top, OpenDirectory(c.txn(), kRootInode));
  if (const auto dentry = LoadDentry(c.txn(), kRootInode, volume.name()))
    RemoveEntry(c, &top, volume.name(), *dentry);
  c.TouchEntries(&top.record);
  SaveDirectory(c, top);
  RemoveInode(c, root.inode, root.record, /*deleted_by_quorum=*/false);
  c.effects().directories.push_back(root.inode);
  DeleteMirrors(&c.txn(), volume.id());
  RetireFeed(&c.txn(), volume.id());
  c.txn().Delete(Family::kMeta, VolumeKey(volume.id()));
  return Status::Ok();
}

}  // namespace

Status ApplyChangeVolume(Context& c, const proto::VolumesRequest& op) {
  if (op.action() == proto::VolumesRequest::CREATE) return CreateVolume(c, op);
  CAIRN_ASSIGN_OR_RETURN(const proto::VolumeRecord volume, VolumeByName(c.txn(), op.name()));
  if (op.action() == proto::VolumesRequest::SET) return ConfigureVolume(c, volume, op.settings());
  if (op.action() == proto::VolumesRequest::REMOVE) return RemoveVolume(c, volume);
  return {StatusCode::kNotSupported, "this master does not know that change of a volume; upgrade it"};
}

}  // namespace cairn::master
