#include "master/snapshots/snapshot_service.h"

#include <utility>

#include "master/snapshots/catalog_ops.h"
#include "master/snapshots/changes_op.h"
#include "master/snapshots/clone_op.h"
#include "master/snapshots/mirror_op.h"
#include "master/snapshots/schedule_runner.h"
#include "master/snapshots/snapshot_op.h"
#include "master/snapshots/snapshot_remover.h"
#include "master/snapshots/snapshot_taker.h"
#include "master/snapshots/staging_ops.h"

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

  const Deps deps;
  SnapshotRemover remover{deps.remover};
  SnapshotTaker taker{deps.common, deps.take, remover};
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
  parts_->schedules.Tick();
  parts_->stagings.Tick();
}

std::unique_ptr<Operation> SnapshotService::MakeOperation(SessionId session, proto::Request request) {
  SnapshotCall call{parts_->deps.common, parts_->deps.base, session, std::move(request), {}};
  if (!call.request.ParseFromString(call.envelope.snapshot())) call.request.Clear();
  switch (call.request.op_case()) {
    case proto::SnapshotRequest::kList:
      return std::make_unique<ListSnapshotsOp>(std::move(call));
    case proto::SnapshotRequest::kCreate:
      return std::make_unique<CreateSnapshotOp>(std::move(call), parts_->taker);
    case proto::SnapshotRequest::kRemove:
      return std::make_unique<RemoveSnapshotOp>(std::move(call), parts_->remover);
    case proto::SnapshotRequest::kSchedule:
      return std::make_unique<ScheduleSnapshotsOp>(std::move(call), parts_->schedules);
    case proto::SnapshotRequest::kChanges:
      return std::make_unique<ListChangesOp>(std::move(call));
    case proto::SnapshotRequest::kClone:
      return std::make_unique<CloneFileOp>(std::move(call), parts_->deps.clone);
    case proto::SnapshotRequest::kRestore:
      return std::make_unique<RestoreSnapshotOp>(std::move(call), parts_->stagings);
    case proto::SnapshotRequest::kReceive:
      return std::make_unique<ReceiveSnapshotOp>(std::move(call), parts_->stagings);
    case proto::SnapshotRequest::kMirror:
      return std::make_unique<MirrorOp>(std::move(call), parts_->stagings);
    default:
      return std::make_unique<UnknownSnapshotOp>(parts_->deps.base, session, std::move(call.envelope));
  }
}

}  // namespace cairn::master
