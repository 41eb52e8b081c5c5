#include "csi/node/node.h"

#include <sys/statvfs.h>
#include <sys/xattr.h>

#include <array>
#include <cstdint>
#include <sstream>
#include <utility>

#include "common/quantity.h"
#include "common/quota_attribute.h"
#include "csi/node/binds.h"
#include "csi/rpc/capability.h"
#include "fuse/mountpoint.h"

namespace cairn::csi {
namespace {

// statfs knows what is available, but its other numbers may be those of the whole volume or cluster.
Status MeasureVolume(const std::string& path, v1::VolumeUsage* bytes, v1::VolumeUsage* inodes) {
  struct statvfs space{};
  if (statvfs(path.c_str(), &space) != 0) return ErrnoStatus(errno, "statfs");
  std::array<char, 128> text{};
  if (getxattr(path.c_str(), kQuotaXattr, text.data(), text.size() - 1) < 0 && errno != ENODATA &&
      errno != ENOTSUP && errno != EACCES && errno != ERANGE)
    return ErrnoStatus(errno, kQuotaXattr);
  std::istringstream quota(text.data());
  const auto fill = [&](v1::VolumeUsage* usage, uint64_t scale, uint64_t total, uint64_t free,
                        uint64_t available) {
    uint64_t used = 0;
    uint64_t limit = 0;
    if (!(quota >> used >> limit)) {
      used = (total - free) * scale;
      limit = total * scale;
    }
    usage->set_total(static_cast<int64_t>(limit != 0 ? limit : used + available * scale));
    usage->set_used(static_cast<int64_t>(used));
    usage->set_available(static_cast<int64_t>(available * scale));
  };
  fill(bytes, space.f_frsize, space.f_blocks, space.f_bfree, space.f_bavail);
  fill(inodes, 1, space.f_files, space.f_ffree, space.f_ffree);
  return Status::Ok();
}

}  // namespace

Node::Node(const std::string& name, std::string mountpoint, const LostMounts* lost, Server* server)
    : mountpoint_(std::move(mountpoint)), lost_(*lost) {
  using Rpc = v1::NodeServiceCapability::RPC;
  v1::NodeGetCapabilitiesResponse able;
  for (const Rpc::Type type : {Rpc::GET_VOLUME_STATS, Rpc::VOLUME_CONDITION, Rpc::VOLUME_MOUNT_GROUP})
    able.add_capabilities()->mutable_rpc()->set_type(type);
  server->AddFixed<v1::NodeGetCapabilitiesRequest>(able);
  v1::NodeGetInfoResponse info;
  info.set_node_id(name);
  server->AddFixed<v1::NodeGetInfoRequest>(info);
  server->Add(this, &Node::NodePublishVolume);
  server->Add(this, &Node::NodeUnpublishVolume);
  server->Add(this, &Node::NodeGetVolumeStats);
}

Status Node::NodePublishVolume(const v1::NodePublishVolumeRequest& request,
                               v1::NodePublishVolumeResponse* /*response*/) {
  CAIRN_RETURN_IF_ERROR(
      Require({{"volume_id", request.volume_id()}, {"target_path", request.target_path()}}));
  Bind bind{request.volume_id()};
  CAIRN_ASSIGN_OR_RETURN(bind.target, ResolveTarget(request.target_path()));
  CAIRN_ASSIGN_OR_RETURN(bind.flags, BindFlagsOf(request.volume_capability()));
  if (request.readonly()) bind.flags |= MOUNT_ATTR_RDONLY;
  if (const std::string& group = request.volume_capability().mount().volume_mount_group(); !group.empty()) {
    CAIRN_ASSIGN_OR_RETURN(bind.group, ParseCount(group, {.name = "fsGroup", .maximum = INT32_MAX}));
  }
  auto context = request.volume_context();
  for (const auto& attribute : context) {  // one that was meant to narrow the volume must not be ignored
    if (attribute.first.find('/') == std::string::npos)
      return {StatusCode::kInvalidArgument, "there are no volumeAttributes such as " +
                                                QuoteInput(attribute.first) +
                                                ": the volumeHandle is the whole path"};
  }
  const std::string pod = "csi.storage.k8s.io/pod.";
  return busy_.Run(bind.target, [&] {
    CAIRN_RETURN_IF_ERROR(MakeBind(mountpoint_, bind));
    return lost_.Remember(bind.target,
                          {context[pod + "namespace"], context[pod + "name"], context[pod + "uid"]});
  });
}

Status Node::NodeUnpublishVolume(const v1::NodeUnpublishVolumeRequest& request,
                                 v1::NodeUnpublishVolumeResponse* /*response*/) {
  CAIRN_RETURN_IF_ERROR(
      Require({{"volume_id", request.volume_id()}, {"target_path", request.target_path()}}));
  CAIRN_ASSIGN_OR_RETURN(const std::string target, ResolveTarget(request.target_path()));
  return busy_.Run(target, [&] {
    lost_.Forget(target);
    return RemoveBind(target);
  });
}

// NOLINTNEXTLINE(readability-convert-member-functions-to-static): a handler like the others
Status Node::NodeGetVolumeStats(const v1::NodeGetVolumeStatsRequest& request,
                                v1::NodeGetVolumeStatsResponse* response) {
  CAIRN_RETURN_IF_ERROR(
      Require({{"volume_id", request.volume_id()}, {"volume_path", request.volume_path()}}));
  const Result<std::string> path = ResolveTarget(request.volume_path());
  if (!path.ok() || !fuse::FindMount(*path))
    return {StatusCode::kNotFound, "no volume is mounted at " + request.volume_path()};
  std::string why = ObstacleAt(*path);
  v1::VolumeUsage* bytes = response->add_usage();
  v1::VolumeUsage* inodes = response->add_usage();
  bytes->set_unit(v1::VolumeUsage::BYTES);
  inodes->set_unit(v1::VolumeUsage::INODES);
  if (why.empty()) why = MeasureVolume(*path, bytes, inodes).message();
  response->mutable_volume_condition()->set_abnormal(!why.empty());
  response->mutable_volume_condition()->set_message(why.empty() ? "ok" : why);
  return Status::Ok();
}

}  // namespace cairn::csi
