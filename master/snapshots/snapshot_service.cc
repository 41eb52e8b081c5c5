#include "master/snapshots/snapshot_service.h"

#include <utility>

#include "master/snapshots/catalog_ops.h"
#include "master/snapshots/changes_op.h"
#include "master/snapshots/clone_op.h"
#include "master/snapshots/differences_op.h"
#include "master/snapshots/mirror_op.h"
#include "master/snapshots/schedule_runner.h"
#include "master/snapshots/snapshot_op.h"
#include "master/snapshots/snapshot_remover.h"
#include "master/snapshots/snapshot_status.h"
#include "master/snapshots/snapshot_taker.h"
#include "master/snapshots/staging_ops.h"
#include "master/state/tenants/volumes.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

class UnknownSnapshotOp final : public RequestOp {
 public:
  using RequestOp::RequestOp;

 private:
  Progress Try() override {
    return Fail({StatusCode::kNotSupported, "this master does not know the snapshot request"});
  }
};

}  // namespace

struct SnapshotService::Parts {
  explicit Parts(const Deps& given) : deps(given) {}

  Result<TakeProgress> Change(const proto::SnapshotsRequest& request) {
    if (FeatureLevel(deps.common.meta) < kSnapshotFeatureLevel)
      return Status(StatusCode::kNotSupported,
                    "snapshots need feature level 5: run `cairn feature-level raise`");
    if (request.volume() != 0 && !VolumeById(deps.common.meta, request.volume()))
      return Status(StatusCode::kNotFound, "there is no such volume");
    if (request.action() == proto::SnapshotsRequest::RESTORE) {
      proto::RestoreSnapshotRequest restore;
      restore.set_id(request.id());
      restore.set_token(request.token());
      return RestoreSnapshot(deps.common, stagings, {request.volume(), SessionId{}, request.operator_()},
                             restore);
    }
    if (request.action() != proto::SnapshotsRequest::CREATE)
      return Status(StatusCode::kNotSupported, "this master does not know the action; upgrade it");
    proto::SnapshotRecord wanted;
    wanted.set_volume(request.volume());
    wanted.set_name(request.name());
    wanted.set_guid(request.token());
    return taker.Take(wanted, request.operator_(), SpaceMeter::Asker::kAdministrator);
  }

  const Deps deps;
  SnapshotRemover remover{deps.remover};
  SpaceMeter meter{deps.common, deps.sharing};
  SnapshotTaker taker{deps.common, deps.take, remover, meter};
  ScheduleRunner schedules{deps.common, taker, remover};
  StagingDriver stagings{deps.staging, taker};
};

SnapshotService::SnapshotService(const Deps& deps) : parts_(std::make_unique<Parts>(deps)) {}

SnapshotService::~SnapshotService() = default;

void SnapshotService::Start() {
  parts_->remover.Start();
  parts_->schedules.Start();
  parts_->stagings.Start();
}

void SnapshotService::Tick() {
  parts_->remover.Tick();
  parts_->meter.Tick();
  parts_->schedules.Tick();
  parts_->stagings.Tick();
}

std::unique_ptr<Operation> SnapshotService::MakeOperation(SessionId session, proto::Request request) {
  SnapshotCall call{parts_->deps.common, parts_->deps.base, session, std::move(request), {}};
  if (!call.request.ParseFromString(call.envelope.snapshot())) call.request.Clear();
  switch (call.request.op_case()) {
    case proto::SnapshotRequest::kList:
      return std::make_unique<ListSnapshotsOp>(std::move(call), parts_->meter);
    case proto::SnapshotRequest::kCreate:
      return std::make_unique<CreateSnapshotOp>(std::move(call), parts_->taker);
    case proto::SnapshotRequest::kRemove:
      return std::make_unique<RemoveSnapshotOp>(std::move(call), parts_->remover);
    case proto::SnapshotRequest::kSchedule:
      return std::make_unique<ScheduleSnapshotsOp>(std::move(call), parts_->schedules);
    case proto::SnapshotRequest::kHold:
      return std::make_unique<HoldSnapshotsOp>(std::move(call), parts_->schedules);
    case proto::SnapshotRequest::kDifferences:
      return std::make_unique<DifferencesOp>(std::move(call), parts_->deps.sharing);
    case proto::SnapshotRequest::kChanges:
      return std::make_unique<ListChangesOp>(std::move(call));
    case proto::SnapshotRequest::kClone:
      return std::make_unique<CloneFileOp>(std::move(call), parts_->deps.clone);
    case proto::SnapshotRequest::kRestore:
      return std::make_unique<RestoreSnapshotOp>(std::move(call), parts_->stagings);
    case proto::SnapshotRequest::kReceive:
      return std::make_unique<ReceiveSnapshotOp>(std::move(call), parts_->stagings, parts_->meter);
    case proto::SnapshotRequest::kMirror:
      return std::make_unique<MirrorOp>(std::move(call), parts_->stagings);
    default:
      return std::make_unique<UnknownSnapshotOp>(parts_->deps.base, session, std::move(call.envelope));
  }
}

// A snapshot and a restore sync the log before they count as done.
void SnapshotService::Answer(const proto::SnapshotsRequest& request,
                             const std::function<void(proto::SnapshotsResponse)>& done) {
  if (request.action() == proto::SnapshotsRequest::LIST)
    return done(DescribeSnapshots(parts_->deps.common.meta, request.volume(),
                                  parts_->meter.Latest(request.volume())));
  const Result<TakeProgress> progress = parts_->Change(request);
  proto::SnapshotsResponse response;
  *response.mutable_status() = ToProto(progress.status());
  response.set_unfinished(progress.ok() && !progress->done);
  done(std::move(response));
}

}  // namespace cairn::master
