// CSI's Controller service. Every call can be repeated, also after a kill.
//
// Thread-safety: any thread.
#pragma once

#include <string>

#include "csi/controller/builder.h"
#include "csi/rpc/busy_names.h"
#include "csi/rpc/server.h"

namespace cairn::csi {

class Controller {
 public:
  // `volume` is for a StorageClass that names none.
  Controller(const Catalog* catalog, std::string volume, Server* server);

 private:
  Status CreateVolume(const v1::CreateVolumeRequest& request, v1::CreateVolumeResponse* response);
  Status DeleteVolume(const v1::DeleteVolumeRequest& request, v1::DeleteVolumeResponse* response);
  Status ValidateVolumeCapabilities(const v1::ValidateVolumeCapabilitiesRequest& request,
                                    v1::ValidateVolumeCapabilitiesResponse* response);
  Status ControllerExpandVolume(const v1::ControllerExpandVolumeRequest& request,
                                v1::ControllerExpandVolumeResponse* response);
  Status CreateSnapshot(const v1::CreateSnapshotRequest& request, v1::CreateSnapshotResponse* response);
  Status DeleteSnapshot(const v1::DeleteSnapshotRequest& request, v1::DeleteSnapshotResponse* response);

  Result<StoredItem> FindReady(const std::string& id, const std::string& shelf) const;
  Result<StoredItem> FindOrBegin(const Item& item, Order order, const v1::CapacityRange& range) const;
  // `made` is filled in as soon as the item exists.
  Status Make(const Item& item, const Order& order, const v1::CapacityRange& range, StoredItem* made);
  Status Delete(const std::string& id, const std::string& shelf);

  const Catalog& catalog_;
  const std::string volume_;
  Builder builder_{&catalog_};
  BusyNames busy_;
};

}  // namespace cairn::csi
