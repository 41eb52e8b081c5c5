// CSI's Node service. It only binds, so pods do not notice its end.
//
// The mount, whose end would break pods, is a separate part (mount_keeper.h) that hardly ever has to end.
// This service has no session, so it reads a claim's usage from user.cairn.quota, or else from statfs.
//
// Thread-safety: any thread.
#pragma once

#include <string>

#include "csi/node/lost_mounts.h"
#include "csi/rpc/busy_names.h"
#include "csi/rpc/server.h"

namespace cairn::csi {

class Node {
 public:
  Node(const std::string& name, std::string mountpoint, const LostMounts* lost, Server* server);

 private:
  Status NodePublishVolume(const v1::NodePublishVolumeRequest& request,
                           v1::NodePublishVolumeResponse* response);
  Status NodeUnpublishVolume(const v1::NodeUnpublishVolumeRequest& request,
                             v1::NodeUnpublishVolumeResponse* response);
  Status NodeGetVolumeStats(const v1::NodeGetVolumeStatsRequest& request,
                            v1::NodeGetVolumeStatsResponse* response);

  const std::string mountpoint_;
  const LostMounts& lost_;
  BusyNames busy_;
};

}  // namespace cairn::csi
