#include "csi/node/node.h"

#include <sys/statvfs.h>

#include <cstdint>
#include <utility>

#include "common/quantity.h"
#include "csi/node/binds.h"
#include "csi/rpc/capability.h"
#include "fuse/mountpoint.h"

namespace cairn::csi {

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
  struct statvfs space{};
  if (why.empty() && statvfs(path->c_str(), &space) != 0) why = ErrnoStatus(errno, "statfs").message();
  response->mutable_volume_condition()->set_abnormal(!why.empty());
  response->mutable_volume_condition()->set_message(why.empty() ? "ok" : why);
  const auto add = [&](v1::VolumeUsage::Unit unit, uint64_t scale, uint64_t total, uint64_t free,
                       uint64_t available) {
    v1::VolumeUsage& usage = *response->add_usage();
    usage.set_unit(unit);
    usage.set_total(static_cast<int64_t>(total * scale));
    usage.set_used(static_cast<int64_t>((total - free) * scale));
    usage.set_available(static_cast<int64_t>(available * scale));
  };
  add(v1::VolumeUsage::BYTES, space.f_frsize, space.f_blocks, space.f_bfree, space.f_bavail);
  add(v1::VolumeUsage::INODES, 1, space.f_files, space.f_ffree, space.f_ffree);
  return Status::Ok();
}

}  // namespace cairn::csi
