// The one entry to this folder: makes the operation for a SnapshotRequest, and runs the background work.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <memory>

#include "master/snapshots/snapshot_deps.h"
#include "proto/cairn/mirrors.pb.h"

namespace cairn::master {

class SnapshotService {
 public:
  // The service only hands these to its parts.
  struct Deps {
    const RequestOp::Deps& base;
    SnapshotDeps common;
    SnapshotRemoverDeps remover;
    StagingDeps staging;
    TakeDeps take;
    CloneDeps clone;
    SharingDeps sharing;
  };

  explicit SnapshotService(const Deps& deps);
  ~SnapshotService();

  // Picks up what the last term left, before any request is served.
  void Start();
  void Tick();
  std::unique_ptr<Operation> MakeOperation(SessionId session, proto::Request request);
  // For AdminService.
  void Answer(const proto::SnapshotsRequest& request,
              const std::function<void(proto::SnapshotsResponse)>& done);

 private:
  struct Parts;
  const std::unique_ptr<Parts> parts_;
};

}  // namespace cairn::master
